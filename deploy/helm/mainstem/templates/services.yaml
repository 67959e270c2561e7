# For clients. Every ready node accepts every request.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "mainstem.selectorLabels" . | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client}
---
# For operators: metrics, profiles and administrative requests. The latter need the admin token.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstem.fullname" . }}-admin
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "mainstem.selectorLabels" . | nindent 4 }}
  ports:
    - {name: admin, port: 4440, targetPort: admin}
---
{{ include "mainstem.peersService" . }}
{{- if (.Values.readReplicas).count }}
{{- $reads := dict "Values" .Values "Release" .Release "Chart" .Chart "ReadReplica" true }}
---
# For readers. The read replicas also accept writes, and forward them to the leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstem.fullname" . }}-read
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" $reads | nindent 4 }}
  {{- with .Values.readReplicas.serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "mainstem.selectorLabels" $reads | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client}
---
{{ include "mainstem.peersService" $reads }}
{{- end }}

{{- define "mainstem.peersService" -}}
# For the nodes. Gives each pod a DNS name, also before the pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstem.peers" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" (omit . "ReadReplica") | nindent 4 }}
    mainstem/scrape: "true"
    mainstem/job: {{ include "mainstem.peers" (omit . "ReadReplica") }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "mainstem.selectorLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 4437, targetPort: client}
    - {name: peers, port: 4438, targetPort: peers}
    - {name: gossip, port: 4439, targetPort: gossip}
    - {name: gossip-udp, port: 4439, targetPort: gossip-udp, protocol: UDP}
    - {name: admin, port: 4440, targetPort: admin}
{{- end }}
