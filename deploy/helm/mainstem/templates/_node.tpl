{{/* The environment of a node. A variable must come before the variables that refer to it, as $(POD_NAME). */}}
{{- define "mainstem.nodeEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: DS_CLUSTER__NODE_ID
  value: $(POD_NAME)
- name: DS_CLUSTER__ADVERTISE_HOST
  value: $(POD_NAME).{{ include "mainstem.peers" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
- name: DS_CLUSTER__JOIN
  value: {{ include "mainstem.join" . }}
- name: DS_CLUSTER__BOOTSTRAP_EXPECT
  value: {{ include "mainstem.bootstrapExpect" . | quote }}
{{- if hasKey . "ReadReplica" }}
- name: DS_CLUSTER__READ_REPLICA
  value: "true"
{{- end }}
- name: DS_CLUSTER__PEER_ADDRESS
  value: 0.0.0.0:4438
- name: DS_CLUSTER__GOSSIP_ADDRESS
  value: 0.0.0.0:4439
- name: DS_CLUSTER__ADMIN_TOKEN
  valueFrom:
    secretKeyRef:
      name: {{ include "mainstem.adminSecret" . }}
      key: {{ .Values.cluster.adminToken.key }}
- name: DS_CLUSTER__JOIN_TOKEN_FILE
  value: /etc/mainstem/join/{{ .Values.cluster.joinToken.key }}
- name: DS_SERVER__BIND_ADDRESS
  value: 0.0.0.0:4437
- name: DS_SERVER__ADMIN_ADDRESS
  value: 0.0.0.0:4440
- name: DS_URL
  value: http://127.0.0.1:4440
- name: STREAM_URL
  value: http://127.0.0.1:4437
- name: DS_SERVER__SHUTDOWN_TIMEOUT
  value: {{ .Values.shutdown.timeoutSeconds }}s
- name: DS_SERVER__DRAIN_SPREAD
  value: {{ .Values.shutdown.drainSpreadSeconds }}s
- name: DS_STORAGE__DATA_DIR
  value: /data/mainstem
{{- if ne .Values.tls.client.mode "http" }}
- name: DS_TRANSPORT__MODE
  value: {{ .Values.tls.client.mode }}
- name: DS_TRANSPORT__TLS__CERT_PATH
  value: /etc/mainstem/tls/tls.crt
- name: DS_TRANSPORT__TLS__KEY_PATH
  value: /etc/mainstem/tls/tls.key
{{- end }}
{{- if eq .Values.tls.client.mode "mtls" }}
- name: DS_TRANSPORT__TLS__CLIENT_CA_PATH
  value: /etc/mainstem/tls/{{ .Values.tls.client.caKey }}
{{- end }}
{{- if ne .Values.tls.peer.mode "off" }}
- name: DS_CLUSTER__TLS__MODE
  value: {{ .Values.tls.peer.mode }}
- name: DS_CLUSTER__TLS__CERT_PATH
  value: /etc/mainstem/peer-tls/tls.crt
- name: DS_CLUSTER__TLS__KEY_PATH
  value: /etc/mainstem/peer-tls/tls.key
- name: DS_CLUSTER__TLS__CA_PATH
  value: /etc/mainstem/peer-tls/{{ .Values.tls.peer.caKey }}
{{- end }}
{{- with include "mainstem.apiKey" . }}
- name: DS_AUTH__API_KEY
  valueFrom:
    {{ . }}
{{- end }}
{{- with .Values.auth.apiKeys }}
- name: DS_AUTH__API_KEYS_PATH
  value: /etc/mainstem/auth/{{ . }}
{{- end }}
{{- with .Values.auth.jwtKey }}
- name: DS_AUTH__JWT__KEY_PATH
  value: /etc/mainstem/auth/{{ . }}
{{- end }}
{{- with .Values.auth.jwks }}
- name: DS_AUTH__JWT__JWKS_PATH
  value: /etc/mainstem/auth/{{ . }}
{{- end }}
{{- with .Values.auth.signedUrlSecrets }}
- name: DS_AUTH__SIGNED_URL__SECRET_PATH
  value: /etc/mainstem/auth/{{ . }}
{{- end }}
{{- if .Values.webhooks.keyEncryptionKey.existingSecret }}
- name: DS_WEBHOOKS__KEY_ENCRYPTION_KEY_FILE
  value: /etc/mainstem/webhooks/{{ .Values.webhooks.keyEncryptionKey.key }}
{{- end }}
{{- if not (hasKey (dig "http" dict .Values.config) "allowed_hosts") }}
{{- $name := include "mainstem.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $peers := include "mainstem.peers" . }}
{{- $hosts := list (printf "%s.%s" $name $namespace) (printf "%s-admin.%s" $name $namespace) }}
{{- $hosts = concat $hosts (list (printf "*.%s" $peers) (printf "*.%s.%s" $peers $namespace)) }}
{{- $hosts = append $hosts (printf "*.svc.%s" .Values.clusterDomain) }}
{{- if hasKey . "ReadReplica" }}
{{- $hosts = append $hosts (printf "%s-read.%s" $name $namespace) }}
{{- end }}
{{- range .Values.ingress.hosts }}
{{- $hosts = append $hosts .host }}
{{- end }}
- name: DS_HTTP__ALLOWED_HOSTS
  value: {{ join "," $hosts | quote }}
{{- end }}
{{- include "mainstem.settings" (dict "prefix" "DS_" "settings" .Values.config) }}
{{- with (include "mainstem.trustedCA" . | fromYaml).env }}
{{ toYaml . }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Mounts each Secret as a directory. Kubernetes does not update a file that is mounted with subPath. */}}
{{- define "mainstem.nodeMounts" -}}
- name: data
  mountPath: /data
- name: tmp
  mountPath: /tmp
- name: join
  mountPath: /etc/mainstem/join
  readOnly: true
{{- if ne .Values.tls.client.mode "http" }}
- name: tls
  mountPath: /etc/mainstem/tls
  readOnly: true
{{- end }}
{{- if ne .Values.tls.peer.mode "off" }}
- name: peer-tls
  mountPath: /etc/mainstem/peer-tls
  readOnly: true
{{- end }}
{{- if .Values.auth.existingSecret }}
- name: auth
  mountPath: /etc/mainstem/auth
  readOnly: true
{{- end }}
{{- if .Values.webhooks.keyEncryptionKey.existingSecret }}
- name: webhooks
  mountPath: /etc/mainstem/webhooks
  readOnly: true
{{- end }}
{{- with (include "mainstem.trustedCA" . | fromYaml).mounts }}
{{ toYaml . }}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "mainstem.nodeVolumes" -}}
- name: tmp
  emptyDir:
    sizeLimit: 64Mi
- name: join
  secret:
    secretName: {{ include "mainstem.joinSecret" . }}
    defaultMode: 0440
{{- if ne .Values.tls.client.mode "http" }}
- name: tls
  secret:
    secretName: {{ .Values.tls.client.secretName }}
    defaultMode: 0440
{{- end }}
{{- if ne .Values.tls.peer.mode "off" }}
- name: peer-tls
  secret:
    secretName: {{ .Values.tls.peer.secretName }}
    defaultMode: 0440
{{- end }}
{{- if .Values.auth.existingSecret }}
- name: auth
  secret:
    secretName: {{ .Values.auth.existingSecret }}
    defaultMode: 0440
{{- end }}
{{- if .Values.webhooks.keyEncryptionKey.existingSecret }}
- name: webhooks
  secret:
    secretName: {{ .Values.webhooks.keyEncryptionKey.existingSecret }}
    defaultMode: 0440
{{- end }}
{{- with (include "mainstem.trustedCA" . | fromYaml).volumes }}
{{ toYaml . }}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
