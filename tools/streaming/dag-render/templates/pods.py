from typing import Any

from airflow.providers.cncf.kubernetes.operators.pod import KubernetesPodOperator
from airflow.sdk.exceptions import AirflowFailException
from kubernetes.client import ApiException

# A retry does not change these exit statuses.
FINAL = (1, 2, 126, 127)
ALREADY_EXISTS = 409


class StepPod(KubernetesPodOperator):
    # Text from the document is not a Jinja template.
    template_fields = ()

    def execute(self, context: Any) -> None:
        step = next(step for step in STEPS if step["id"] == self.task_id)
        claims = [(self.client.create_namespaced_persistent_volume_claim, claim) for claim in step["claims"]]
        for create, body in [(self.client.create_namespaced_config_map, CONFIG_MAP), *claims]:
            try:
                create(NAMESPACE, body)
            except ApiException as error:
                if error.status != ALREADY_EXISTS:
                    raise
        try:
            super().execute(context)
        except Exception as error:
            containers = self.remote_pod and self.remote_pod.status and self.remote_pod.status.container_statuses
            ended = containers and containers[0].state.terminated
            if step["ours"] and ended and ended.exit_code in FINAL:
                raise AirflowFailException(f"status {ended.exit_code}: trying again would change nothing") from error
            raise


def create_task(number: int, **options: Any) -> StepPod:
    pod = STEPS[number]["pod"]
    return StepPod(pod_template_dict=pod, name=pod["metadata"]["name"], namespace=NAMESPACE, max_active_tis_per_dag=1,
                   startup_timeout_seconds=SCHEDULE["timeout_s"], termination_message_policy="FallbackToLogsOnError",
                   **options)
