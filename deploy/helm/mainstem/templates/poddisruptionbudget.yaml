{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "mainstem.selectorLabels" . | nindent 6 }}
{{- if (.Values.readReplicas).count }}
{{- $reads := dict "Values" .Values "Release" .Release "Chart" .Chart "ReadReplica" true }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mainstem.fullname" . }}-read
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" $reads | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "mainstem.selectorLabels" $reads | nindent 6 }}
{{- end }}
{{- end }}
