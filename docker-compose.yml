# PostgreSQL, three replicas of Sluice, Prometheus with the alerts, and Grafana with the dashboard.
#
# First write .env, as docs/guides/deployment.md#three-replicas-with-monitoring shows. Then run:
#
#   docker compose up -d --build
#
# Everything listens on this machine only: Sluice on the ports 3000 to 3002, Prometheus on 9090, Grafana on 3003.
services:
  postgres:
    # The image of PostgreSQL 18 cannot read this volume. Before a first start, you need only step 2 to use it.
    # 1. docker compose stop sluice-1 sluice-2 sluice-3
    #    docker compose exec -T postgres pg_dump -U sluice --format=custom --schema=sluice --schema=sluice_migrations > sluice.dump
    # 2. Write `postgres:18` and `postgres18:/var/lib/postgresql` here, and add `postgres18:` to `volumes` at the end.
    # 3. docker compose up -d --wait postgres
    #    docker compose exec -T postgres pg_restore -U sluice --dbname=sluice < sluice.dump
    # 4. Start the replicas, and send POST /admin/resume with {"unfinished": "send"}.
    # Keep your edit when you update this file, or Sluice returns to the old volume and repeats its waiting calls.
    image: postgres:17
    environment:
      POSTGRES_USER: sluice
      POSTGRES_DB: sluice
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?write it into .env, see docs/guides/deployment.md#three-replicas-with-monitoring. An existing database needs its old password}
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD-SHELL", "pg_isready --username=sluice --dbname=sluice --host=127.0.0.1"]
      interval: 2s
      timeout: 3s
      retries: 30
    restart: unless-stopped

  # No `image`: builds that share a tag can fail with "already exists". Each replica gets its own tag, and they share the layers.
  sluice-1: &replica
    build: .
    environment:
      DATABASE_URL: postgresql://sluice:${POSTGRES_PASSWORD:?write it into .env, see docs/guides/deployment.md#three-replicas-with-monitoring. An existing database needs its old password}@postgres:5432/sluice
      SLUICE_ADMIN_KEY: ${SLUICE_ADMIN_KEY:?write it into .env, see docs/guides/deployment.md#three-replicas-with-monitoring}
      # Needed to store credentials (docs/reference/encryption.md). Without a value here, it is passed on only if it is set.
      SLUICE_ENCRYPTION_KEYS:
      # Names of variables that headers of upstreams may use. Add these variables to this list, too.
      SLUICE_SECRETS: ${SLUICE_SECRETS:-}
      # These too are passed on only if they are set, in the shell or in .env (docs/reference/configuration.md).
      SLUICE_CALLBACK_SECRET:
      SLUICE_CELL:
      SLUICE_CONCURRENCY:
      SLUICE_ERASE_AFTER_DAYS:
      SLUICE_INTAKE_PER_MINUTE:
      SLUICE_KEY_RETENTION_DAYS:
      SLUICE_LEASE_SECONDS:
      SLUICE_LIVE_BODY_MIB:
      SLUICE_LIVE_CALLS:
      SLUICE_POOL_MAX:
      SLUICE_RESTORED:
      SLUICE_RETENTION_DAYS:
      SLUICE_SHED_DELAY_MS:
      SLUICE_SHUTDOWN_SECONDS: # If you raise it, raise stop_grace_period below by the same amount.
      LOG_LEVEL: ${LOG_LEVEL:-info}
    ports: ["127.0.0.1:3000:3000"]
    depends_on:
      postgres: { condition: service_healthy }
    restart: unless-stopped
    # Docker kills the process after this time. Keep it 15 s above SLUICE_SHUTDOWN_SECONDS (25), for example 135s for 120,
    # so that calls in flight end and their outcomes are written.
    stop_grace_period: 40s
    # A log of a few days.
    logging: { driver: json-file, options: { max-size: 50m, max-file: "5" } }

  sluice-2:
    <<: *replica
    ports: ["127.0.0.1:3001:3000"]

  sluice-3:
    <<: *replica
    ports: ["127.0.0.1:3002:3000"]

  prometheus:
    image: prom/prometheus:v3.13.5
    volumes:
      - ./deploy/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    secrets: [sluice_key]
    ports: ["127.0.0.1:9090:9090"]
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9090/-/healthy"]
      interval: 10s
      timeout: 3s
      retries: 5
    restart: unless-stopped

  grafana:
    image: grafana/grafana:13.2.7
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?write it into .env, see docs/guides/deployment.md#three-replicas-with-monitoring}
    volumes:
      - ./deploy/grafana/datasource.yml:/etc/grafana/provisioning/datasources/sluice.yml:ro
      - ./deploy/grafana/provider.yml:/etc/grafana/provisioning/dashboards/sluice.yml:ro
      - ./deploy/grafana/dashboard.json:/etc/grafana/dashboards/sluice.json:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3003:3000"]
    healthcheck:
      test: ["CMD-SHELL", "wget -q -O /dev/null http://127.0.0.1:3000/api/health"]
      interval: 10s
      timeout: 3s
      retries: 10
    depends_on: [prometheus]
    restart: unless-stopped

secrets:
  # Prometheus reads /metrics with this key.
  sluice_key: { environment: SLUICE_ADMIN_KEY }

volumes:
  postgres:
  prometheus:
  grafana:
