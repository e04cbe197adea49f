version: "3.8"

x-default-opts:
  &default-opts
  logging:
    options:
      max-size: "10m"
      max-file: "3"

networks:
  traefik-public:
    external: true
  internal:
    driver: overlay
    internal: true
    driver_opts:
      encrypted: ""

volumes:
  certs:

services:
  traefik:
    <<: *default-opts
    image: traefik:${TRAEFIK_VERSION:-v2.11}
    ports:
      - target: 80
        published: 80
        mode: host
      - target: 443
        published: 443
        mode: host
    command:
      - --providers.docker
      - --providers.docker.constraints=Label(`traefik.constraint-label`, `traefik-public`)
      - --providers.docker.exposedbydefault=false
      - --providers.docker.swarmmode
      - --entrypoints.http.address=:80
      - --certificatesresolvers.le.acme.email=${EMAIL?Variable not set}
      - --accesslog
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - certs:/certificates
    networks:
      - traefik-public
      - internal
    deploy:
      placement:
        constraints:
          - node.role == manager
          - node.labels.traefik-public.traefik-public-certificates == true
      labels:
        - traefik.enable=true
        - traefik.http.routers.traefik-public-http.rule=Host(`${DOMAIN?Variable not set}`)
        - traefik.http.middlewares.admin-auth.basicauth.users=${USERNAME-admin}:${HASHED-$$apr1$$xyz}
        - traefik.http.services.traefik-public.loadbalancer.server.port=8080
