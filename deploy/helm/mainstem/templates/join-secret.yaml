{{- /*
The join token of the nodes, and the generated API key. An upgrade keeps what it finds. A tool that only renders templates
cannot look it up and makes another each time. The Secret is immutable, so that the API server then refuses
the change: otherwise such a tool would replace the token of a running cluster.
*/}}
{{- if not .Values.cluster.joinToken.existingSecret }}
{{- $name := include "mainstem.joinSecret" . }}
{{- $key := .Values.cluster.joinToken.key }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
type: Opaque
immutable: true
data:
  {{- if and $found $found.data }}
  {{- toYaml $found.data | nindent 2 }}
  {{- else }}
  {{ $key }}: {{ randAlphaNum 48 | b64enc }}
  {{- if include "mainstem.generatesKey" . }}
  api-key: {{ randAlphaNum 40 | b64enc }}
  {{- end }}
  {{- end }}
{{- end }}
