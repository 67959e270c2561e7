{{- if .Values.backup.location }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "mainstem.fullname" . | trunc 45 | trimSuffix "-" }}-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.toolLabels" . | nindent 4 }}
    {{- include "mainstem.metaLabels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  timeZone: Etc/UTC
  {{- if .Values.maintenance }}
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ .Values.backup.timeoutSeconds }}
      template:
        metadata:
          {{- include "mainstem.toolMetadata" (dict "root" . "labels" (dict "mainstem/backup" "true")) | nindent 10 }}
        spec:
          {{- include "mainstem.toolPod" (dict "root" .) | nindent 10 }}
          containers:
            - name: backup
              args: [backup, create, {{ .Values.backup.location | quote }}]
              {{- $env := include "mainstem.adminEnv" . | fromYamlArray }}
              {{- /* With --reuse-values, a release from an older chart has no backup.resources. */}}
              {{- $resources := mergeOverwrite (dict "limits" (dict "memory" "512Mi")) (default dict .Values.backup.resources) }}
              {{- include "mainstem.toolContainer" (dict "root" . "env" $env "resources" $resources "secret" .Values.backup.existingSecret) | nindent 14 }}
{{- if .Values.networkPolicy.enabled }}
---
# The backup connects to the object store, whose addresses the chart cannot determine.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "mainstem.fullname" . }}-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.toolLabels" . | nindent 4 }}
    {{- include "mainstem.metaLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "mainstem.toolLabels" . | nindent 6 }}
      mainstem/backup: "true"
  policyTypes: [Egress]
  egress: [{}]
{{- end }}
{{- end }}
