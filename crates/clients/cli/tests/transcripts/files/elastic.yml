version: '3.7'
x-elastic: &elastic
  image: docker.elastic.co/elasticsearch/elasticsearch:${ELASTIC_VERSION:-7.17.0}
  environment: &es-env
    cluster.name: docker-cluster
    bootstrap.memory_lock: 'true'
    ES_JAVA_OPTS: "-Xms512m -Xmx512m"
    discovery.type: ''
    xpack.security.enabled: "true"
  ulimits:
    memlock:
      soft: -1
      hard: -1
    nofile: 65536
  networks: [elk]
services:
  es01:
    <<: *elastic
    environment:
      <<: *es-env
      node.name: es01
    hostname: "{{.Node.Hostname}}-es"
    deploy:
      endpoint_mode: dnsrr
      resources:
        limits: {cpus: '0.50', memory: 1G}
        reservations: {cpus: "0.25", memory: 512M}
  es02:
    <<: *elastic
    environment:
      <<: *es-env
      node.name: es02
  logstash:
    image: docker.elastic.co/logstash/logstash:7.17.0
    ports:
      - "5044:5044"
      - "50000:50000/tcp"
      - "50000:50000/udp"
      - "9600:9600"
    environment:
      LS_JAVA_OPTS: "-Xmx256m -Xms256m"
    networks: [elk]
  kibana:
    image: docker.elastic.co/kibana/kibana:7.17.0
    configs:
      - source: kibana_config
        target: /usr/share/kibana/config/kibana.yml
        uid: "1000"
        gid: '1000'
        mode: 0440
    networks: {elk: {aliases: [kb, kibana.local]}}
configs:
  kibana_config:
    file: ./conf.txt
    name: kibana-${CONFIG_V:-1}
networks:
  elk:
    driver: overlay
