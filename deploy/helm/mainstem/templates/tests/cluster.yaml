{{- if .Values.tests.enabled }}
{{- $env := list }}
{{- $mounts := list }}
{{- $volumes := list }}
{{- $authorization := "" }}
{{- if .Values.tests.authSecret }}
{{- $authorization = "$(AUTHORIZATION)" }}
{{- $env = append $env (dict "name" "AUTHORIZATION" "valueFrom" (dict "secretKeyRef" (dict "name" .Values.tests.authSecret "key" "authorization"))) }}
{{- else if include "mainstem.apiKey" . }}
{{- $authorization = "Bearer $(API_KEY)" }}
{{- $env = append $env (dict "name" "API_KEY" "valueFrom" (include "mainstem.apiKey" . | fromYaml)) }}
{{- end }}
{{- with .Values.tls.client }}
{{- if eq .mode "tls" }}{{/* The test verifies the nodes with these CA certificates. */}}
{{- $env = append $env (dict "name" "SSL_CERT_FILE" "value" "/etc/mainstem/nodes-ca/ca.crt") }}
{{- $mounts = list (dict "name" "mainstem-nodes-ca" "mountPath" "/etc/mainstem/nodes-ca" "readOnly" true) }}
{{- $secret := dict "secretName" .secretName "items" (list (dict "key" .caKey "path" "ca.crt")) }}
{{- $volumes = list (dict "name" "mainstem-nodes-ca" "secret" $secret) }}
{{- end }}
{{- end }}
{{- $isOpen := dig "auth" "allow_anonymous" false .Values.config }}
{{- /* `helm test --logs` needs a pod that outlives the test and has only one container. */}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- $labels := include "mainstem.metaLabels" . | fromYaml }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "mainstem.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  {{- include "mainstem.toolMetadata" (dict "root" . "labels" $labels "annotations" $hook) | nindent 2 }}
spec:
  {{- include "mainstem.toolPod" (dict "root" . "volumes" $volumes) | nindent 2 }}
  containers:
    {{- if or (eq .Values.tls.client.mode "mtls") (not (or $isOpen $authorization)) }}
    - name: ready
      args: [health, --ready, --url, {{ include "mainstem.adminURL" . | quote }}]
      {{- include "mainstem.toolContainer" (dict "root" .) | nindent 6 }}
    {{- else }}
    # Appends messages and reads them back. Fails if a message is lost, duplicated, out of order or rejected.
    - name: streams
      args: [bench, append, --target, "{{ include "mainstem.url" . }}{{ dig "http" "stream_base_path" "/v1/stream" .Values.config }}", --connections, "2", --streams, "2", --duration, 3s{{ with $authorization }}, --header, "Authorization: {{ . }}"{{ end }}]
      {{- include "mainstem.toolContainer" (dict "root" . "env" $env "mounts" $mounts) | nindent 6 }}
    {{- end }}
{{- end }}
