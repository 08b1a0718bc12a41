from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from airflow.providers.standard.operators.empty import EmptyOperator
from airflow.sdk import DAG, Context, Variable
from airflow.sdk.exceptions import AirflowSkipException


def today() -> str:
    return datetime.now(ZoneInfo(SCHEDULE["timezone"])).date().isoformat()


def skip_if_done_today(context: Context) -> None:
    if Variable.get(f"bareplane.{NAME}.{context['task'].task_id}", None) == today():
        raise AirflowSkipException("it has run today")


def mark_done_today(context: Context, _result: object = None) -> None:
    Variable.set(f"bareplane.{NAME}.{context['task'].task_id}", today())


def daily_hooks(step: dict) -> dict:
    return {"pre_execute": skip_if_done_today, "post_execute": mark_done_today} if step.get("daily") else {}


with DAG(
    dag_id=NAME,
    schedule=timedelta(seconds=SCHEDULE["every_s"]) if "every_s" in SCHEDULE else SCHEDULE["cron"],
    start_date=datetime.fromisoformat(SCHEDULE["start"]).replace(tzinfo=ZoneInfo(SCHEDULE["timezone"])),
    catchup=SCHEDULE["catchup"],
    max_active_runs=SCHEDULE["max_active"],
    default_args={
        "retries": SCHEDULE["retries"],
        "retry_delay": timedelta(seconds=SCHEDULE["delay_s"]),
        "retry_exponential_backoff": SCHEDULE["backoff"],
        "execution_timeout": timedelta(seconds=SCHEDULE["timeout_s"]),
    },
    tags=["bareplane"],
):
    tasks = {
        step["id"]: create_task(number, task_id=step["id"], trigger_rule=step.get("when", "all_success"), **daily_hooks(step))
        for number, step in enumerate(STEPS)
    }
    for step in STEPS:
        for before in step["after"]:
            tasks[before] >> tasks[step["id"]]
    if any("when" in step for step in STEPS):
        # Only the last tasks decide whether a run has failed.
        list(tasks.values()) >> EmptyOperator(task_id="check.outcome", trigger_rule="none_failed")
