# Which container answers at which name. The networks are internal, so that no lookup leaves them.
x-probe: &probe { image: "${IMAGE}", pull_policy: never }
services:
  a:
    <<: *probe
    networks: [front]
    links: ["leader:boss"]
    extra_hosts: ["extra:${NET}.20"]
    environment:
      NAME: a
      ASK: |
        tcp a
        tcp b
        tcp ${COMPOSE_PROJECT_NAME}-leader-1
        tcp leader
        tcp follower
        tcp leader.${COMPOSE_PROJECT_NAME}_front
        tcp ${COMPOSE_PROJECT_NAME}-box
        tcp bee
        tcp front-door
        tcp boss
        tcp ${COMPOSE_PROJECT_NAME}-kv-2
        replicas kv 2
        reverse leader
        address extra
        nameservers
        hostname
        reported b
        !address bee.probe.invalid
        !address c
        !address back-door
        !address nobody
        !tcp ${NET}.20
        !ping ${NET}.20
      AGAIN: |
        tcp a
        tcp b
  b:
    <<: *probe
    container_name: ${COMPOSE_PROJECT_NAME}-box
    hostname: bee
    domainname: probe.invalid
    networks: { front: { aliases: [front-door] }, back: { aliases: [back-door] } }
    environment:
      NAME: b
      ASK: |
        tcp a
        tcp c
        address c
        tcp bee
        tcp bee.probe.invalid
        hostname
        variable HOSTNAME
        interfaces
  c:
    <<: *probe
    networks: { back: { ipv4_address: "${NET}.20" } }
    environment:
      NAME: c
      ASK: |
        tcp b
        tcp back-door
        reported b
        !address a
        !address front-door
  kv: { <<: *probe, networks: [front], scale: 2, environment: { NAME: kv, ASK: replicas kv 2 } }
  leader: { <<: *probe, networks: [front], environment: { NAME: leader, ASK: tcp leader } }
  follower: { <<: *probe, networks: [front], environment: { NAME: follower, ASK: tcp leader } }
networks:
  front: { internal: true }
  back: { internal: true, ipam: { config: [{ subnet: "${NET}.0/24" }] } }
