from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from airflow.sdk import DAG

for number, job in enumerate(JOBS):
    with DAG(
        dag_id=f"{NAME}.{job['id']}",
        schedule="@continuous",
        start_date=datetime.fromisoformat(SCHEDULE["start"]).replace(tzinfo=ZoneInfo(SCHEDULE["timezone"])),
        catchup=False,
        max_active_runs=1,
        is_paused_upon_creation=True,
        tags=["bareplane"],
    ):
        # A retry gives a job that keeps failing a pause.
        create_job(number, task_id=job["id"], retries=1, retry_delay=timedelta(seconds=SCHEDULE["delay_s"]))
