name: shop
services:
  migrate:
    image: app:${TAG}
    command: redis-cli -e -h db set schema 1
    depends_on: {store: {condition: service_healthy}}
  store:
    image: app
    command: redis-server --protected-mode no
    healthcheck: {test: [CMD, redis-cli, ping], interval: 100ms}
    networks: {default: {aliases: [db]}}
    restart: always
  web:
    image: app
    command: sh /app/web.sh
    environment: {LOCK: "${LOCK}"}
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["./app:/app:ro", "state:/state"]
volumes: {state: {}}
