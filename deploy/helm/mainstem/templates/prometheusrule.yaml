{{- if .Values.metrics.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $rules := .Files.Get "files/mainstem.rules.yml" }}
  {{- with .Values.metrics.prometheusRule.docsURL }}
  {{- $rules = replace "{{ $externalURL }}/user" (trimSuffix "/" .) $rules }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
