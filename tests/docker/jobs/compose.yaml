# What has happened before a service starts, and what is started again.
x-probe: &probe { image: "${IMAGE}", pull_policy: never, volumes: ["shared:/shared"] }
services:
  a:
    <<: *probe
    depends_on:
      init: { condition: service_completed_successfully }
      b: { condition: service_healthy }
    environment:
      NAME: a
      ASK: |
        !read /shared/init
        exists /shared/healthy
        read /shared/unawaited
        read /shared/retried
        read /shared/repeated
      AGAIN: read /shared/init
  b:
    <<: *probe
    healthcheck:
      test: [CMD-SHELL, "test -e /tmp/up && python3 -S /app/probe.py look /tmp/check-sees && touch /shared/healthy"]
      interval: 300ms
      retries: 200
    environment:
      NAME: b
      ASK: |
        write /tmp/up
        read /tmp/check-sees
  c:
    <<: *probe
    restart: on-failure
    command: [sh, -c, "echo start >>/tmp/starts; test -e /tmp/failed || { touch /tmp/failed; exit 1; }; exec python3 -S /app/probe.py"]
    environment: { NAME: c, ASK: read /tmp/starts }
  init:
    <<: *probe
    command: [python3, -S, /app/probe.py, job]
    environment: { NAME: init, ASK: write /shared/init }
  unawaited:
    <<: *probe
    command: [python3, -S, /app/probe.py, job]
    environment: { NAME: unawaited, ASK: write /shared/unawaited }
  retried:
    <<: *probe
    restart: on-failure
    command: [sh, -c, "echo start >>/tmp/starts; test -e /tmp/failed || { touch /tmp/failed; exit 1; }; exec python3 -S /app/probe.py job"]
    environment:
      NAME: retried
      ASK: |
        read /tmp/starts
        write /shared/retried
  repeated:
    <<: *probe
    restart: always
    command: [sh, -c, "test -e /tmp/ended || { touch /tmp/ended; exit 0; }; python3 -S /app/probe.py job; exec sleep 10000"]
    environment: { NAME: repeated, ASK: write /shared/repeated }
volumes: { shared: {} }
networks:
  default: { internal: true }
