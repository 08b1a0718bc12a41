from datetime import datetime
from zoneinfo import ZoneInfo

from airflow.sdk import Context, Variable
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
