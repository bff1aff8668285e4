# A three-node test cluster on one machine. The cluster keeps working if one node stops.
#
#   docker compose up --detach
#   docker compose exec node-1 /hourmark key create ops --can admin
#
# Then open http://127.0.0.1:3600, and enter the key. The nodes use TLS with each other. Clients do not, so the ports are only on loopback.
x-image: &image
  image: hourmark:VERSION
  build: {context: ., dockerfile: Containerfile}

x-node: &node
  <<: *image
  depends_on: {certs: {condition: service_completed_successfully}}
  restart: on-failure
  stop_grace_period: 60s
  environment:
    HOURMARK_JOIN: node-1:3601,node-2:3601,node-3:3601
    HOURMARK_CLUSTER_CA: /certs/ca.pem
    HOURMARK_INSECURE: ${HOURMARK_INSECURE:-}

services:
  # The first run creates the CA, and each run renews the certificates. Only a volume at /data belongs to the image's user.
  certs:
    <<: *image
    command: certs --dir /data node-1= node-2= node-3=
    network_mode: none
    volumes: ["certs:/data"]
  node-1:
    <<: *node
    command: start --node-name node-1 --cluster-addr node-1:3601 --cluster-cert /certs/node-1.pem --cluster-key /certs/node-1.key
    ports: ["127.0.0.1:3600:3600"]
    volumes: ["node-1:/data", "certs:/certs:ro"]
  node-2:
    <<: *node
    command: start --node-name node-2 --cluster-addr node-2:3601 --cluster-cert /certs/node-2.pem --cluster-key /certs/node-2.key
    ports: ["127.0.0.1:3610:3600"]
    volumes: ["node-2:/data", "certs:/certs:ro"]
  node-3:
    <<: *node
    command: start --node-name node-3 --cluster-addr node-3:3601 --cluster-cert /certs/node-3.pem --cluster-key /certs/node-3.key
    ports: ["127.0.0.1:3620:3600"]
    volumes: ["node-3:/data", "certs:/certs:ro"]

volumes: {certs: , node-1: , node-2: , node-3: }
