import threading
from pathlib import Path
from typing import Any

WATCH_SECONDS = 2
# The DAG above has its tasks already; a pod finds its settings here.
STEPS.extend(JOBS)


class JobPod(StepPod):
    """Runs a job until it fails, or until this file changes. Airflow then starts the next run."""

    def execute(self, context: Any) -> None:
        definition, has_ended, is_outdated = Path(__file__).read_bytes(), threading.Event(), threading.Event()

        def watch() -> None:
            while not has_ended.wait(WATCH_SECONDS):
                if self.pod and Path(__file__).read_bytes() != definition:
                    is_outdated.set()
                    self.client.delete_namespaced_pod(self.pod.metadata.name, NAMESPACE)
                    return

        threading.Thread(target=watch, daemon=True).start()
        try:
            super().execute(context)
        except Exception:
            if not is_outdated.is_set():
                raise
        finally:
            has_ended.set()

    def find_pod(self, namespace: str, context: Any, **options: Any) -> Any:
        """Ends the pod of an earlier run, which a dead worker may have left: two must not share a checkpoint."""
        own = super().find_pod(namespace, context, **options)
        selector = f"app.kubernetes.io/name={self.name}"
        while not own and (others := self.client.list_namespaced_pod(namespace, label_selector=selector).items):
            for pod in others:
                if not pod.metadata.deletion_timestamp:
                    self.client.delete_namespaced_pod(pod.metadata.name, namespace)
            threading.Event().wait(WATCH_SECONDS)
        return own


def create_job(number: int, **options: Any) -> None:
    pod = JOBS[number]["pod"]
    JobPod(pod_template_dict=pod, name=pod["metadata"]["name"], namespace=NAMESPACE, startup_timeout_seconds=SCHEDULE["timeout_s"],
           termination_message_policy="FallbackToLogsOnError", **options)
