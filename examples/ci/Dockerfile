# Stands for the Dockerfile of your server.
FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends redis-server
VOLUME /data
WORKDIR /data
CMD ["redis-server"]
