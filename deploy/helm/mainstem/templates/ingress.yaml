{{- if .Values.ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
  {{- $annotations := deepCopy (default dict .Values.ingress.annotations) }}
  {{- if ne .Values.tls.client.mode "http" }}
  {{- $annotations = merge $annotations (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") }}
  {{- end }}
  annotations:
    {{- toYaml $annotations | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range .Values.ingress.hosts }}
    - {{- if ne .host "*" }}{{/* Kubernetes rejects this host. A rule without a host matches all. */}}
      host: {{ .host | quote }}
      {{- end }}
      http:
        paths:
          {{- $suffix := ternary "-read" "" (default false .readReplicas) }}
          {{- range default (list "/") .paths }}
          - path: {{ . | quote }}
            pathType: Prefix
            backend:
              service:
                name: {{ include "mainstem.fullname" $ }}{{ $suffix }}
                port: {name: client}
          {{- end }}
    {{- end }}
{{- end }}
