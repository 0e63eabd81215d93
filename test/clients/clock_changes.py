"""Runs recipe.py of the current folder over four days of each time zone, for the tests of schedulers."""

import json
import sys
from datetime import datetime, timedelta, timezone
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

SPAN = timedelta(days=4)
RECIPE = Path("recipe.py").read_text()
reports: list[str] = []
sys.modules["report"] = SimpleNamespace(send_report=lambda due, _lock: reports.append(due))


def load(code: str) -> dict[str, Any]:
    module: dict[str, Any] = {"__name__": "recipe"}
    exec(code, module)
    return module


def check_apscheduler(zone: str, start: datetime) -> None:
    """A job gets its own firing's time until a second before the next firing."""
    with patch("apscheduler.schedulers.blocking.BlockingScheduler.start"):
        recipe = load(RECIPE)
    for times in ("0 * * * *", "0 1 * * *", "30 2 * * *", "0 3 * * sun"):
        trigger = recipe["CronTrigger"].from_crontab(times, zone)
        fired = trigger.get_next_fire_time(None, start)
        while (due := fired.astimezone(timezone.utc)) < start + SPAN:
            fired = trigger.get_next_fire_time(fired, due + timedelta(seconds=1))
            for now in (due, fired.astimezone(timezone.utc) - timedelta(seconds=1)):
                assert recipe["latest_firing"](trigger, now) == due, (zone, times, now)


def check_celery(zone: str, start: datetime) -> None:
    """A beat that is awake every 15 minutes, and one that is awake once a day, ask for the same firings."""
    import time_machine
    from celery.beat import Scheduler

    code = RECIPE.replace("Europe/Berlin", zone).replace('once("report"', f'once("celery/{zone}"')
    # A shared task would also be registered with the apps of the later zones.
    code = code.replace("@app.task(", "@app.task(shared=False, ")
    recipe = load(code.replace("redis://127.0.0.1:6379", "memory://"))
    app = recipe["app"]
    app.conf.update(task_always_eager=True, task_eager_propagates=True, result_expires=None)
    noon = start.replace(hour=12, tzinfo=app.timezone)
    days = [str((noon + timedelta(days=i + 1)).date()) for i in range(SPAN.days)]
    reports.clear()
    for step in (timedelta(minutes=15), timedelta(days=1)):
        with time_machine.travel(noon.timestamp(), tick=False) as clock:
            beat = Scheduler(app)
            with patch.object(recipe["client"], "once", wraps=recipe["client"].once) as once:
                for _ in range(SPAN // step):
                    clock.shift(step)
                    beat.tick()
        assert sorted({call.args[1] for call in once.call_args_list}) == days, (zone, once.call_args_list)
        assert reports == days, (zone, reports)
    recipe["client"].close()


for zone, day in json.loads(sys.argv[2]):
    check = check_apscheduler if sys.argv[1] == "APScheduler" else check_celery
    check(zone, datetime.fromisoformat(day).replace(tzinfo=timezone.utc))
