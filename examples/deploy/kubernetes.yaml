# Three nodes in any namespace. They need the secret argosy-tls. docs/guide/cluster.md#containers describes the steps.

# This gives each pod a stable name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: argosy
  labels: {app.kubernetes.io/name: argosy}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: argosy}
  ports:
    - {name: argosy, port: 4480}
    - {name: https, port: 4580}
---
# Clients use this service, which leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: argosy-client
  labels: {app.kubernetes.io/name: argosy}
spec:
  selector: {app.kubernetes.io/name: argosy}
  ports:
    - {name: argosy, port: 4480}
    - {name: https, port: 4580}
    - {name: postgres, port: 5432}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: argosy
  labels: {app.kubernetes.io/name: argosy}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: argosy}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: argosy
  labels: {app.kubernetes.io/name: argosy}
spec:
  replicas: 3
  serviceName: argosy
  # No node is ready without a majority, so the pods cannot wait for each other. Updates still go one at a time.
  podManagementPolicy: Parallel
  # A restarted node is ready once it has caught up. It must stay ready for this long before the next one is updated.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: argosy}
  template:
    metadata:
      labels: {app.kubernetes.io/name: argosy}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The pod's first process then collects the children of a store that has crashed.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: argosy}
      topologySpreadConstraints:
        # A volume binds its pod to a zone for good. Remove this constraint if you have fewer than three zones.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # Without this, two pods would share a zone while the third zone has no machine.
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: argosy}
      containers:
        - name: argosy
          image: argosy
          imagePullPolicy: IfNotPresent
          args: [start]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            # Kubernetes copies these two labels from the machine, with the feature gate PodTopologyLabelsAdmission.
            - name: REGION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DOMAIN
              value: argosy.$(NAMESPACE).svc
            - name: ARGOSY_ADVERTISE
              value: $(POD).$(DOMAIN):4480
            - name: ARGOSY_JOIN
              value: argosy-0.$(DOMAIN):4480,argosy-1.$(DOMAIN):4480,argosy-2.$(DOMAIN):4480
            - name: ARGOSY_LABEL
              value: region=$(REGION),zone=$(ZONE),host=$(MACHINE)
            - {name: ARGOSY_TLS_DIR, value: /etc/argosy/tls}
            - {name: ARGOSY_HTTP, value: "0.0.0.0:4580"}
            - {name: ARGOSY_PG_LISTEN, value: "0.0.0.0:5432"}
            - {name: ARGOSY_POSTGRES_DEFAULTS, value: "true"}
          ports:
            - {name: argosy, containerPort: 4480}
            - {name: https, containerPort: 4580}
            - {name: postgres, containerPort: 5432}
          # The node's memory budget is three quarters of the limit. A CPU limit would pause the node.
          resources:
            requests: {cpu: "2", memory: 4Gi}
            limits: {memory: 4Gi}
          # The probes get no answer while a node waits for `argosy init` or repairs its data. This allows an hour.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /health/live}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 720
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /health/live}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /health/ready}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          # The pod first leaves the client service. On the SIGTERM that follows, the node transfers its leaderships.
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/argosy}
            - {name: tls, mountPath: /etc/argosy/tls, readOnly: true}
            - {name: temporary, mountPath: /tmp}
      volumes:
        - name: tls
          secret: {secretName: argosy-tls, defaultMode: 0440}
        # Sorts and large transactions spill to this volume, so it must not be in memory.
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
