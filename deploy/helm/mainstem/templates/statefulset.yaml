{{- include "mainstem.check" . }}
{{ include "mainstem.statefulSet" . }}
{{- if (.Values.readReplicas).count }}
---
{{ include "mainstem.statefulSet" (dict "Values" .Values "Release" .Release "Chart" .Chart "ReadReplica" true) }}
{{- end }}

{{- /* The voters, or the read replicas if the context has the key ReadReplica. */}}
{{- define "mainstem.statefulSet" -}}
{{- $reads := hasKey . "ReadReplica" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "mainstem.fullname" . }}{{ if $reads }}-read{{ end }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
spec:
  # All pods start at the same time, because one node alone has no quorum. Kubernetes therefore does not
  # keep a quorum during an upgrade. The program does: after SIGTERM, it continues to serve until the other
  # nodes have a quorum.
  podManagementPolicy: Parallel
  replicas: {{ if $reads }}{{ .Values.readReplicas.count }}{{ else }}{{ .Values.replicaCount }}{{ end }}
  serviceName: {{ include "mainstem.peers" . }}
  selector:
    matchLabels:
      {{- include "mainstem.selectorLabels" . | nindent 6 }}
  updateStrategy:
    {{- include "mainstem.updateStrategy" . | nindent 4 }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ ternary "Delete" .Values.persistence.whenDeleted $reads }}
    whenScaled: {{ ternary "Delete" .Values.persistence.whenScaled $reads }}
  template:
    metadata:
      labels:
        {{- include "mainstem.selectorLabels" . | nindent 8 }}
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: mainstem
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "mainstem.serviceAccountName" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.shutdown.timeoutSeconds .Values.shutdown.graceExtraSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "mainstem.podSecurity" . | nindent 8 }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "mainstem.selectorLabels" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        {{- if kindIs "slice" .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "mainstem.selectorLabels" . | nindent 14 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: mainstem
          image: {{ include "mainstem.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          ports:
            - {name: client, containerPort: 4437}
            - {name: peers, containerPort: 4438}
            - {name: gossip, containerPort: 4439}
            - {name: gossip-udp, containerPort: 4439, protocol: UDP}
            - {name: admin, containerPort: 4440}
          {{- if .Values.maintenance }}
          # The image has no sleep. This command also runs until SIGTERM, and never opens the volume.
          args: [cluster, status, --watch, --interval, 24h]
          {{- /* A restore reaches the object store with the environment of the backup job. */}}
          {{- $env := list (dict "name" "DS_CLUSTER__JOIN_TOKEN_FILE" "value" (printf "/etc/mainstem/join/%s" .Values.cluster.joinToken.key)) }}
          {{- $tool := include "mainstem.toolContainer" (dict "root" . "env" $env "secret" .Values.backup.existingSecret) | fromYaml }}
          {{- pick $tool "env" "envFrom" | toYaml | nindent 10 }}
          {{- else }}
          args:
            - serve
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            {{- include "mainstem.nodeEnv" . | nindent 12 }}
          {{- $envFrom := .Values.extraEnvFrom | default list }}
          {{- with .Values.tier.existingSecret }}
          {{- $envFrom = append $envFrom (dict "secretRef" (dict "name" .)) }}
          {{- end }}
          {{- with $envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # Allows a long time, because a node that reads its log or receives a snapshot must not be
          # killed.
          startupProbe:
            httpGet: {path: /startupz, port: admin}
            periodSeconds: {{ .Values.probes.startup.periodSeconds }}
            failureThreshold: {{ .Values.probes.startup.failureThreshold }}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: {{ .Values.probes.liveness.periodSeconds }}
            failureThreshold: {{ .Values.probes.liveness.failureThreshold }}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: {{ .Values.probes.readiness.periodSeconds }}
            failureThreshold: {{ .Values.probes.readiness.failureThreshold }}
            timeoutSeconds: 5
          {{- end }}
          resources:
            {{- toYaml (or (and $reads .Values.readReplicas.resources) .Values.resources) | nindent 12 }}
          securityContext:
            {{- include "mainstem.containerSecurity" . | nindent 12 }}
          volumeMounts:
            {{- include "mainstem.nodeMounts" . | nindent 12 }}
      volumes:
        {{- include "mainstem.nodeVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "mainstem.selectorLabels" . | nindent 10 }}
      spec:
        accessModes: [{{ .Values.persistence.accessMode }}]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
{{- end }}
