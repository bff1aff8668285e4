# A three-node test cluster on one machine. The cluster keeps working if one node stops.
# Run `docker compose up`, then open http://127.0.0.1:3600.
x-node: &node
  image: hourmark:VERSION
  build: {context: ., dockerfile: Containerfile}
  restart: on-failure
  stop_grace_period: 60s
  environment:
    HOURMARK_JOIN: node-1:3601,node-2:3601,node-3:3601

services:
  node-1:
    <<: *node
    command: start --node-name node-1 --cluster-addr node-1:3601
    ports: ["127.0.0.1:3600:3600"]
    volumes: ["node-1:/data"]
  node-2:
    <<: *node
    command: start --node-name node-2 --cluster-addr node-2:3601
    ports: ["127.0.0.1:3610:3600"]
    volumes: ["node-2:/data"]
  node-3:
    <<: *node
    command: start --node-name node-3 --cluster-addr node-3:3601
    ports: ["127.0.0.1:3620:3600"]
    volumes: ["node-3:/data"]

volumes: {node-1: , node-2: , node-3: }
