# What plain texts stand for, and variables where numbers and flags are wanted.
version: "3.8"
x-logging: &logging
  logging:
    options: {max-size: "10m", max-file: 3}
services:
  app:
    <<: *logging
    image: ${REGISTRY:-registry.example}/app:${TAG:-1.10}
    command: |
      sh -c "echo \"started\"; exec app"
      --verbose
    environment:
      FLOAT: 1.10
      OCTAL: 012
      HEX: 0x1F
      POWER: 1e6
      DAY: 2024-01-02
      YES: yes
      TIME: 12:30:45
      NOTHING:
      HOME: ""
    labels:
      - exit=$? ${CODE:-0}
    tty: ${TTY:-yes}
    ports:
      - target: ${TARGET:-80}
        published: ${PUBLISHED:-8080}
      - "0.0.0.0:9000:9000"
    volumes:
      - /srv/data/:/data
      - ./conf/:/conf:ro
      - named:/named
      - {type: tmpfs, target: /tmp, tmpfs: {size: 67108864}}
    ulimits:
      nofile: {soft: "${SOFT:-1024}", hard: 2048}
    deploy:
      replicas: ${REPLICAS:-2}
      update_config: {parallelism: 1, max_failure_ratio: "${RATIO:-0.25}", order: start-first}
      resources: {limits: {cpus: "0.50", memory: 64M}}
    networks: [shared, back]
volumes:
  named: {external: "${EXTERNAL:-true}", name: "${VOLUME}"}
networks:
  shared: {external: true, name: "${NETWORK}"}
  back: {driver: overlay, internal: true}
