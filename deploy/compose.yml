# A site in one container with one volume. WEFT_HOST is the address of this machine, for sensors and
# partners. With WEFT_JOIN=TICKET, the first start joins the site of a partner.
#
#   WEFT_HOST=192.168.1.20 docker compose -f deploy/compose.yml up --detach --wait site
#   docker compose -f deploy/compose.yml exec site weft-entry device new freezer
#
# Without the name `site`: a network of one validator, and a gateway for sensors.
#
#   docker compose -f deploy/compose.yml up --detach --wait
#   docker compose -f deploy/compose.yml exec gateway weft-entry device new thermo-1
#
# Their ports are open to this machine only, because they have no TLS. Docker Desktop needs its
# setting "Enable host networking" for the gateway.
name: weft

x-weft: &weft
  image: weft
  pull_policy: never

services:
  site:
    <<: *weft
    profiles: [site]
    build:
      context: ..
      dockerfile: deploy/Containerfile
    command: [up]
    environment:
      WEFT_SITE: /data/site
      WEFT_HOST: ${WEFT_HOST:-}
      WEFT_JOIN: ${WEFT_JOIN:-}
      WEFT_PEERS_PORT: 4882
    volumes: [site:/data]
    # Tickets name these numbers, so each port must be the same on both sides. The ports without
    # TLS serve only IPv4, because Docker would give each IPv6 client a private address.
    ports:
      - "0.0.0.0:1883:1883"
      - "8883:8883"
      - "0.0.0.0:4880:4880"
      - "4883:4883"
      - "0.0.0.0:5683:5683/udp"
      - "4882:4882/udp"
      - "4810:4810/udp" # in place of 4882, for a site from before 0.4.0
      - "4884:4884/udp"
      - "4885:4885/udp"
      - "4885:4885"
    healthcheck:
      test: [CMD, weft-entry, doctor]
      interval: 30s
    stop_grace_period: 60s
    restart: unless-stopped

  # Creates keys and genesis at the first start, and keeps them afterwards.
  init:
    <<: *weft
    build:
      context: ..
      dockerfile: deploy/Containerfile
    entrypoint: [sh, -c]
    command: ["test -e /data/net/genesis.toml || weft-entry init --nodes 1 --out /data/net"]
    volumes: [node:/data]

  node:
    <<: *weft
    command: [node, --config, /data/net/node0.toml]
    environment:
      WEFT_NODE__DATA_DIR: /data/net/node0
    volumes: [node:/data]
    ports: ["127.0.0.1:4811:4811"]
    depends_on:
      init:
        condition: service_completed_successfully
    healthcheck:
      test: [CMD, weft-entry, doctor, --node, "http://127.0.0.1:4811"]
      interval: 10s
    restart: unless-stopped

  gateway:
    <<: *weft
    command: [gateway, --node, "http://127.0.0.1:4811"]
    volumes: [gateway:/data]
    # Through a published port, a client of this machine has no loopback address. The gateway would
    # then refuse readers without a login, and command tokens without TLS.
    network_mode: host
    environment:
      WEFT_GATEWAY_MQTT__LISTEN: 127.0.0.1:1883
      WEFT_GATEWAY_HTTP__LISTEN: 127.0.0.1:4880
      WEFT_GATEWAY_COAP__LISTEN: 127.0.0.1:5683
    depends_on: [node]
    healthcheck:
      test: [CMD, weft-entry, doctor, --gateway, "http://127.0.0.1:4880"]
      interval: 10s
    restart: unless-stopped

volumes:
  site:
  node:
  gateway:
