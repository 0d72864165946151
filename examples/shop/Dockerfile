FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends \
      nginx postgresql-15 python3-psycopg2
ENV PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin:/bin
