# What the network carries. It is not internal, so the questions use addresses, and nothing is looked up.
x-probe: &probe { image: "${IMAGE}", pull_policy: never }
services:
  a:
    <<: *probe
    networks: { default: { ipv4_address: "${NET}.10" } }
    extra_hosts: ["host.docker.internal:host-gateway"]
    environment:
      NAME: a
      ASK: |
        tcp ${NET}.11
        udp ${NET}.11 b
        udp 255.255.255.255 b
        udp ${NET}.255 b
        udp 239.1.2.3 b
        ping ${NET}.11
        gateway ${PORT}
        tcp host.docker.internal ${PORT}
        macs ${NET}.10 ${NET}.11 ${NET}.12
        tcp localhost
        tcp localhost 40001
        interfaces
        mtu
        reported ${NET}.11
        raw ${NET}.11
        !tcp ${NET}.11 40001
        !tcp localhost 8000
        !tcp localhost ${PORT}
      AGAIN: |
        tcp ${NET}.10
        udp 239.1.2.3 b
  b:
    <<: *probe
    networks: { default: { ipv4_address: "${NET}.11" } }
    environment: { NAME: b, ASK: "tcp ${NET}.10" }
  c:
    <<: *probe
    networks: { default: { ipv4_address: "${NET}.12" } }
    ports: ["${PORT}:40000"]
    environment: { NAME: c, ASK: "gateway ${PORT}" }
networks:
  default: { ipam: { config: [{ subnet: "${NET}.0/24" }] } }
