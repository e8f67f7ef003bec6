# What a process is started with, and how it is stopped. The image sets KEPT, REPLACED and REMOVED.
x-probe: &probe { image: "${IMAGE}", pull_policy: never }
services:
  a:
    <<: *probe
    stop_signal: SIGUSR1
    stop_grace_period: 30s
    env_file: variables.txt
    post_start:
      - command: [python3, -S, /app/probe.py, look, /tmp/hook-sees]
      - command: [sh, -c, "echo $$NAME $$OWN >>/tmp/post-start"]
        environment: { OWN: own }
    pre_stop:
      - command: [sh, -c, "echo pre_stop >>/tmp/signals"]
    environment:
      NAME: a
      LINGER: 3
      REPLACED: by the service
      REMOVED:
      EMPTY: ""
      BOTH: from the service
      OVERRIDDEN: from the first file
      ASK: |
        variable KEPT
        variable REPLACED
        variable REMOVED
        variable EMPTY
        variable FILED
        variable BOTH
        variable OVERRIDDEN
        variable HOME
        variable HOSTNAME
        variable IMAGE
        user
        cwd
        exists /.dockerenv
        limit
        first
        read /tmp/hook-sees
        read /tmp/post-start
        !chown /tmp/post-start
        !setuid
      AGAIN: read /tmp/signals
  b:
    <<: *probe
    user: kv
    working_dir: /made/for/it
    environment:
      NAME: b
      ASK: &who |
        user
        cwd
        variable HOME
  c: { <<: *probe, user: "1234:5678", environment: { NAME: c, ASK: *who } }
networks:
  default: { internal: true }
