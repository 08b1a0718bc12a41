          image: {{ image }}
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
{% for mask in masks %}
            - {name: MASK{{ loop.index0 }}, value: {{ mask }}}
{% endfor %}
{% if engine == "fluentd" %}
            # Without it, each node's Fluentd would watch all pods of the cluster.
            - name: K8S_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
{% endif %}
{% if secret and not is_token %}
            - name: LOGS_USER
              valueFrom: {secretKeyRef: {name: {{ secret }}, key: username}}
{% endif %}
{% if secret and engine != "bareplane" %}
            - name: LOGS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ secret }}, key: password}}
{% endif %}
          volumeMounts:
            - {name: logs, mountPath: /var/log, readOnly: true}
{% if journal %}
            - {name: volatile-logs, mountPath: /run/log, readOnly: true}
{% endif %}
            - {name: state, mountPath: /state}
{% if secret and engine == "bareplane" %}
            # Unlike a variable, a file follows its Secret, so a new password needs no restart.
            - {name: login, mountPath: /login, readOnly: true}
{% endif %}
{% if files %}
            - {name: configuration, mountPath: {{ etc }}, readOnly: true}
{% endif %}
