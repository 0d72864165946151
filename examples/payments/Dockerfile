FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends \
      postgresql-15 python3-psycopg2 python3-redis redis-server
ENV PATH=/usr/lib/postgresql/15/bin:/usr/bin:/bin
