{{- if .Values.metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The voters and the read replicas are one job, because the alerts identify a cluster by its job.
  jobLabel: mainstem/job
  selector:
    matchLabels:
      {{- include "mainstem.selectorLabels" . | nindent 6 }}
      mainstem/scrape: "true"
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.metrics.serviceMonitor.interval }}
{{- end }}
