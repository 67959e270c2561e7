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
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ .Values.backup.timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "mainstem.toolLabels" . | nindent 12 }}
            mainstem/backup: "true"
        spec:
          restartPolicy: Never
          serviceAccountName: {{ include "mainstem.serviceAccountName" . }}
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "mainstem.podSecurity" . | nindent 12 }}
          containers:
            - name: backup
              image: {{ include "mainstem.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args: [backup, create, {{ .Values.backup.location | quote }}]
              {{- with .Values.backup.existingSecret }}
              envFrom:
                - secretRef:
                    name: {{ . | quote }}
              {{- end }}
              env:
                - name: DS_URL
                  value: {{ include "mainstem.adminURL" . }}
                - name: DS_CLUSTER__ADMIN_TOKEN
                  valueFrom:
                    secretKeyRef:
                      name: {{ include "mainstem.adminSecret" . }}
                      key: {{ .Values.cluster.adminToken.key }}
              resources:
                {{- include "mainstem.toolResources" . | nindent 16 }}
              securityContext:
                {{- include "mainstem.containerSecurity" . | nindent 16 }}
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
