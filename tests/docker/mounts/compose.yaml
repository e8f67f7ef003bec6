# Who sees which files, and which of them survive a restart. The image has a file in /seed, /bare and /site/modules.
x-probe: &probe { image: "${IMAGE}", pull_policy: never }
services:
  a:
    <<: *probe
    tmpfs: ["/scratch:size=1m"]
    volumes:
      - private:/seed
      - shared:/shared
      - { type: volume, source: bare, target: /bare, volume: { nocopy: true } }
      - { type: tmpfs, target: /memory }
      - ./site:/site
      - /site/modules
      - ./missing:/missing
    secrets: [token, { source: token, target: renamed }]
    configs: [settings, { source: inline, target: /etc/inline.conf }]
    environment:
      NAME: a
      ASK: |
        ls /seed
        ls /bare
        ls /missing
        ls /site/modules
        read /site/inner/page
        read /run/secrets/token
        read /run/secrets/renamed
        read /settings
        read /etc/inline.conf
        filesystem /scratch
        write /in-root
        write /seed/a
        write /scratch/a
        write /memory/a
        write /dev/shm/a
        write /site/modules/a
        write /site/inner/a
        write /missing/a
        write /shared/a
        read /shared/b
        read /site/b
        !write /run/secrets/token
        !write /settings
      AGAIN: |
        exists /in-root
        exists /seed/a
        exists /shared/a
        exists /site/inner/a
        exists /site/modules/a
        exists /scratch/a
        exists /memory/a
        exists /dev/shm/a
  b:
    <<: *probe
    volumes: [shared:/shared, ./site:/site, ./missing:/missing]
    environment:
      NAME: b
      ASK: |
        write /shared/b
        write /site/b
        read /shared/a
        read /site/inner/a
        read /missing/a
        ls /site/modules
        ls /seed
        exists /in-root
        exists /dev/shm/a
  c:
    <<: *probe
    read_only: true
    tmpfs: [/scratch]
    volumes: ["shared:/shared:ro", "./site/inner:/inner:ro", /data]
    environment:
      NAME: c
      ASK: |
        read /shared/a
        read /inner/a
        write /scratch/c
        write /data/c
        write /dev/shm/c
        !write /shared/c
        !write /inner/c
        !write /tmp/c
volumes: { private: {}, shared: {}, bare: {} }
secrets:
  token: { file: ./token.txt }
configs:
  settings: { file: ./settings.txt }
  inline: { content: written in the file }
networks:
  default: { internal: true }
