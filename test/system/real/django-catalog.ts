/**
 * A catalog of Django REST framework's stock views on SQLite, behind an nginx with a rate limit. The database assigns the ids, and
 * accepts a SKU twice, so its table shows every double. gunicorn has one worker, which serves the requests in their order.
 */
// cspell:ignore pathlib viewsets queryset serializers urlconf urlpatterns wsgi nodelay
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../support/eventually.ts';
import type { Scope } from '../../support/scope.ts';
import { startNginx, startRealServer } from './real-server.ts';

const application = `
import os, pathlib, secrets, time
from django.conf import settings
from django.core.wsgi import get_wsgi_application

data = pathlib.Path(os.environ["DATA"])
settings.configure(
    SECRET_KEY=secrets.token_hex(),
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": data / "catalog.db", "CONN_MAX_AGE": None}},
    REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None},
)
application = get_wsgi_application()

from django.db import connection, models
from rest_framework import routers, serializers, viewsets

class Product(models.Model):
    sku = models.CharField(max_length=40, db_index=True)
    name = models.CharField(max_length=200)
    stock = models.PositiveIntegerField()

    class Meta:
        app_label = "catalog"

class ProductSerializer(serializers.ModelSerializer):
    class Meta:
        model = Product
        fields = "__all__"

class Products(viewsets.ModelViewSet):
    serializer_class = ProductSerializer

    def get_queryset(self):
        return Product.objects.filter(**self.request.query_params.dict())

    def perform_create(self, serializer):
        serializer.save()
        stall = data / "stall"
        if stall.exists():
            stall.write_text(serializer.instance.sku)
        while stall.exists():
            time.sleep(0.05)

router = routers.SimpleRouter()
router.register("products", Products, basename="product")
urlpatterns = router.urls

if not connection.introspection.table_names():
    with connection.schema_editor() as editor:
        editor.create_model(Product)
connection.close()
`;

const printTable = `
import json, sqlite3, sys
database = sqlite3.connect(sys.argv[1])
database.row_factory = sqlite3.Row
print(json.dumps([dict(row) for row in database.execute("select * from catalog_product order by sku, id")]))
`;

export interface StoredProduct {
  readonly id: number;
  readonly sku: string;
  readonly name: string;
  readonly stock: number;
}

/** @param folder keeps the data during a restart */
export async function startDjangoCatalog(t: Scope, folder: string, perSecond: number) {
  const socket = `unix:${join(folder, 'catalog.sock')}`;
  const stallFile = join(folder, 'stall');
  const startGunicorn = () =>
    startRealServer(t, 'gunicorn', ({ port }) => ({
      // Without a graceful timeout, a stop kills the worker during its request.
      args: `--preload --bind ${socket} --bind 127.0.0.1:${port} --graceful-timeout 0 --timeout 0 catalog`.split(' '),
      env: { DATA: folder },
      files: { 'catalog.py': application },
    }));
  let gunicorn = await startGunicorn();
  const nginx = await startNginx(
    t,
    (port) => `limit_req_zone $server_port zone=all:1m rate=${perSecond}r/s;
      log_format calls '$request_method $status';
      server {
        listen 127.0.0.1:${port};
        access_log calls.log calls; error_log stderr crit;
        location / {
          limit_req zone=all burst=10 nodelay; limit_req_status 429;
          proxy_pass http://${socket}; proxy_set_header Host $host; proxy_read_timeout 1h;
        }
      }`,
  );

  return {
    url: `http://127.0.0.1:${nginx.port}`,
    stop: () => gunicorn.stop(),
    async start() {
      gunicorn = await startGunicorn();
    },
    /** The server will store its next new product, and then stall before its response. */
    stall: () => writeFile(stallFile, ''),
    /** Waits for the stall, and gives the SKU of its product. */
    stalled: () => eventually('a stalled create', async () => (await readFile(stallFile, 'utf8')) || undefined),
    resume: () => rm(stallFile),
    /** From the database's file, in the order of the SKUs. */
    async table(): Promise<StoredProduct[]> {
      const { stdout } = await promisify(execFile)('python3', ['-c', printTable, join(folder, 'catalog.db')]);
      return JSON.parse(stdout);
    },
    /** The lines of nginx's log, such as `POST 201`. */
    calls: async () => (await nginx.read('calls.log')).split('\n').filter(Boolean),
  };
}
