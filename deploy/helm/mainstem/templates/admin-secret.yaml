{{- if not .Values.cluster.adminToken.existingSecret }}
{{- $name := include "mainstem.adminSecret" . }}
{{- $key := .Values.cluster.adminToken.key }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
type: Opaque
{{- /* If the next rendering is rejected for its new join token, it must not replace this token either. */}}
{{- if not (or $found (include "mainstem.canLookUp" .)) }}
immutable: true
{{- end }}
data:
  {{- if and $found $found.data (hasKey $found.data $key) }}
  {{ $key }}: {{ get $found.data $key }}
  {{- else }}
  {{ $key }}: {{ randAlphaNum 40 | b64enc }}
  {{- end }}
{{- end }}
