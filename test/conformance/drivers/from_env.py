"""See environment.clients.serial.full.test.ts."""

import pickle
import sys
from collections.abc import Callable

from holdfast import Holdfast, HoldfastError

mode, url, api_key, cluster_id = sys.argv[1:]


def report(connect: Callable[[], Holdfast]) -> None:
    try:
        with connect() as client, pickle.loads(pickle.dumps(client)) as copy:
            client.get("a")
            copy.get("a")
        print("ok")
    except HoldfastError as error:
        print(f"{error.code}: {error}")


given = {"api_key": api_key, "cluster_id": cluster_id} if mode == "options" else {}
report(lambda: Holdfast.from_env(timeout=120, **given))
if mode == "both":
    report(lambda: Holdfast(url, api_key=api_key, timeout=0.5))
