name: shop
services:
  driver:
    image: app
    command: sleep 1000
    volumes: ["./main:/opt/antithesis/test/v1/main"]
  store:
    image: app
    command: redis-server --protected-mode no
