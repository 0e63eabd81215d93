/** Runs the Python examples of docs/guides/frameworks.md in their real servers. */
import { dirname, join } from 'node:path';
import { test } from 'vitest';
import { expectExclusion, startApp, writeExamples } from '../client/packed/frameworks-guide.ts';
import { useServer } from '../client/live/server.ts';
import { useFolder } from '../folder.ts';
import { ENV, isMissing, PYTHON_CLIENT } from './toolchains.ts';

const BIN = dirname(process.env['HOLDFAST_PYTHON_HOSTS'] ?? '');
const ORDERS = `
from holdfast import AsyncLock, Lock

def ship(order_id: int, lock: Lock | AsyncLock) -> dict[str, int]:
    lock.assert_held()
    return {"fencingToken": lock.fencing_token}

async def ship_async(order_id: int, lock: AsyncLock) -> dict[str, int]:
    return ship(order_id, lock)
`;
const DJANGO_SITE = `
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.urls import path
from views import ship_order

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}
settings.configure(DEBUG=True, SECRET_KEY="test", ROOT_URLCONF=__name__, DATABASES={"default": database})
urlpatterns = [path("orders/<int:order_id>", ship_order)]
application = get_wsgi_application()
`;

const live = useServer();
const folder = useFolder();

test.skipIf(isMissing('PYTHON_HOSTS')).for([
  ['FastAPI', 'uvicorn main:app --host 127.0.0.1 --port PORT'],
  ['Django', 'gunicorn shop --bind 127.0.0.1:PORT --preload --workers 2'],
])('the example for %s excludes other holders, and exits at SIGTERM', async ([, line], context) => {
  await writeExamples(folder, { 'orders.py': ORDERS, 'shop.py': DJANGO_SITE });
  const [program, ...args] = line.split(' ');
  const env = {
    ...ENV,
    HOLDFAST_URL: live.server.url,
    PYTHONPATH: join(PYTHON_CLIENT, 'src'),
    // gunicorn puts its control socket there.
    HOME: folder,
    XDG_RUNTIME_DIR: folder,
  };
  const app = await startApp(folder, [join(BIN, program), ...args], env, context);
  await expectExclusion(app, live);
  app.child.process.kill('SIGTERM');
  await app.child.ended;
});
