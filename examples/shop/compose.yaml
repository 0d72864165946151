# A web application behind nginx, with an ordinary integration test. BUG switches one of three bugs
# on: one-connection, pid-file or one-address. docs/guides/compose.md finds them.
name: shop

x-service: &service
  image: shop
  volumes: ["./app:/app:ro"]
  environment:
    BUG: ${BUG:-none}

services:
  database:
    <<: *service
    build: .
    command: sh /app/database.sh
    user: postgres
    stop_signal: SIGINT
    restart: always
    healthcheck:
      test: pg_isready -h localhost
      interval: 10s
  web:
    <<: *service
    command: python3 /app/web.py
    restart: always
    depends_on:
      database: {condition: service_healthy}
  proxy:
    <<: *service
    command: sh /app/proxy.sh
    stop_signal: SIGQUIT
    restart: always
    depends_on: [web]
  tests:
    <<: *service
    command: python3 /app/tests.py
    depends_on: [proxy]
