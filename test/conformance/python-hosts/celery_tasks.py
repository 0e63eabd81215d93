"""A Celery worker that sends itself its tasks, with the current folder as the broker."""

import time

from celery import Celery, signals
from celery.exceptions import SoftTimeLimitExceeded
from work import PREFIX, client, outlast_ttl

app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": ".", "data_folder_out": ".", "polling_interval": 0.1}


@app.task
def work() -> None:
    print(f"work: {outlast_ttl()}")


@app.task(soft_time_limit=2)
def churn() -> None:
    """The time limit most likely strikes while a block is entered or left."""
    try:
        while True:
            with client.lock(f"{PREFIX}/churn", ttl=600):
                time.sleep(0)
    except SoftTimeLimitExceeded:
        with client.lock(f"{PREFIX}/churn", wait=60):
            print("churn: released")


@signals.worker_ready.connect
def send_tasks(**_details: object) -> None:
    work.delay()
    churn.delay()
