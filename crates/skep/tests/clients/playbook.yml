# Ansible's modules for swarms, each run, and run again to see that nothing changes.
- hosts: localhost
  gather_facts: false
  module_defaults:
    group/community.docker.docker: {}
  tasks:
    - name: the swarm is there
      community.docker.docker_swarm:
        state: present
        advertise_addr: "{{ address }}"
        election_tick: 10
      register: swarm
    - name: facts of the swarm
      community.docker.docker_swarm_info:
        nodes: true
        tasks: true
        services: true
      register: facts
    - ansible.builtin.assert:
        that:
          - not swarm.changed
          - facts.docker_swarm_active
          - facts.docker_swarm_manager
          - facts.nodes | length == 5
          - facts.swarm_facts.JoinTokens.Worker is defined

    - name: a node's labels and availability
      community.docker.docker_node:
        hostname: host4
        labels: {zone: east}
        availability: active
      register: node
    - name: the same again
      community.docker.docker_node:
        hostname: host4
        labels: {zone: east}
      register: node_again
    - name: facts of a node
      community.docker.docker_node_info:
        name: host4
      register: node_facts
    - ansible.builtin.assert:
        that:
          - node.changed
          - not node_again.changed
          - node_facts.nodes[0].Spec.Labels.zone == "east"

    - name: an overlay network
      community.docker.docker_network:
        name: ansible
        driver: overlay
        attachable: true
        ipam_config:
          - subnet: 10.77.0.0/24
      register: network
    - name: the same again
      community.docker.docker_network:
        name: ansible
        driver: overlay
        attachable: true
        ipam_config:
          - subnet: 10.77.0.0/24
      register: network_again
    - ansible.builtin.assert:
        that:
          - network.changed
          - not network_again.changed
          - network.network.Scope == "swarm"

    - name: a secret
      community.docker.docker_secret:
        name: token
        data: hidden
      register: secret
    - name: the same again
      community.docker.docker_secret:
        name: token
        data: hidden
      register: secret_again
    - name: a config
      community.docker.docker_config:
        name: page
        data: hello
        template_driver: golang
      register: config
    - name: the same again
      community.docker.docker_config:
        name: page
        data: hello
        template_driver: golang
      register: config_again
    - ansible.builtin.assert:
        that:
          - secret.changed and not secret_again.changed
          - config.changed and not config_again.changed

    - name: a service
      community.docker.docker_swarm_service: &service
        name: ans
        image: "{{ image }}"
        resolve_image: false
        command: nginx
        replicas: "{{ replicas | default(2) }}"
        env: {A: "1"}
        labels: {tier: front}
        container_labels: {inside: "yes"}
        networks:
          - name: ansible
            aliases: [front]
        publish:
          - published_port: 8082
            target_port: 80
            mode: ingress
        secrets:
          - secret_name: token
            filename: token
        configs:
          - config_name: page
            filename: /page
        limits: {memory: 64M}
        placement:
          constraints: ["node.role==manager"]
          replicas_max_per_node: 2
        update_config: {parallelism: 2, delay: 10ms, order: start-first}
        restart_config: {condition: on-failure, delay: 1s}
        healthcheck:
          test: ["CMD", "ls", "/page"]
          interval: 500ms
        stop_grace_period: 2s
        force_update: false
      register: service
    - name: the same again
      community.docker.docker_swarm_service: *service
      register: service_again
    - name: facts of the service
      community.docker.docker_swarm_service_info:
        name: ans
      register: service_facts
    - ansible.builtin.assert:
        that:
          - service.changed
          - not service_again.changed
          - service_facts.exists
          - service_facts.service.Spec.Mode.Replicated.Replicas == 2
    - name: fewer replicas
      community.docker.docker_swarm_service: *service
      vars: {replicas: 1}
      register: scaled
    - ansible.builtin.assert:
        that: [scaled.changed, not scaled.rebuilt]

    - name: a stack
      community.docker.docker_stack:
        name: mast
        compose:
          - version: "3.8"
            services:
              web:
                image: "{{ image }}"
                command: ["sleep", "1000"]
                deploy: {replicas: 1}
        resolve_image: never
      register: stack
    - name: facts of stacks
      community.docker.docker_stack_info:
      register: stacks
    - name: tasks of the stack
      community.docker.docker_stack_task_info:
        name: mast
      register: stack_tasks
      until: stack_tasks is succeeded
      retries: 60
      delay: 0.5
    - ansible.builtin.assert:
        that:
          - stack.changed
          - stacks.results | selectattr("Name", "equalto", "mast") | list | length == 1
          - stack_tasks.results | length >= 1

    - name: the stack goes
      community.docker.docker_stack:
        name: mast
        state: absent
        absent_retries: 30
        absent_retries_interval: 1
    - name: the service goes
      community.docker.docker_swarm_service:
        name: ans
        state: absent
    - name: the network goes once its tasks have
      community.docker.docker_network:
        name: ansible
        state: absent
      register: gone
      until: gone is succeeded
      retries: 60
      delay: 0.5
    - name: secret and config go
      community.docker.docker_secret: {name: token, state: absent}
    - community.docker.docker_config: {name: page, state: absent}
