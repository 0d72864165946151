# Workers take invoices from a queue, and pay them. docs/guides/compose.md finds their bug.
name: payments

x-service: &service
  image: payments
  volumes: ["./app:/app:ro"]

services:
  database:
    <<: *service
    build: .
    command: sh /app/database.sh
    user: postgres
    stop_signal: SIGINT
    healthcheck:
      test: pg_isready -h localhost
      interval: 1s
  queue:
    <<: *service
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    healthcheck:
      test: redis-cli ping
      interval: 1s
  migrate:
    <<: *service
    command: sh /app/migrate.sh
    depends_on:
      database: {condition: service_healthy}
      queue: {condition: service_healthy}
  worker:
    <<: *service
    command: python3 /app/worker.py
    environment:
      IDEMPOTENT: ${IDEMPOTENT:-no}
    deploy: {replicas: 2}
    depends_on:
      migrate: {condition: service_completed_successfully}
  tests:
    <<: *service
    command: python3 /app/tests.py
    depends_on: [worker]
