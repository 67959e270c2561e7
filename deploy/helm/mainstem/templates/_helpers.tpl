{{/* The name of a pod is the ID of its node. Names have at most 40 characters, because Kubernetes copies the pod name into labels. */}}
{{- define "mainstem.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "mainstem.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" }}
{{- else if contains (include "mainstem.name" .) .Release.Name }}
{{- .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "mainstem.name" .) | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "mainstem.peers" -}}
{{ include "mainstem.fullname" . }}{{ if hasKey . "ReadReplica" }}-read{{ end }}-peers
{{- end }}

{{- define "mainstem.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "mainstem.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{/* The labels that select the nodes. The selector of a StatefulSet is immutable, so do not add labels here. */}}
{{- define "mainstem.selectorLabels" -}}
app.kubernetes.io/name: {{ include "mainstem.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: {{ ternary "read-replica" "node" (hasKey . "ReadReplica") }}
{{- end }}

{{/* The label selector of all members: the voters and the read replicas. */}}
{{- define "mainstem.memberSelector" -}}
matchLabels:
{{- if (.Values.readReplicas).count }}
  {{- omit (include "mainstem.selectorLabels" . | fromYaml) "app.kubernetes.io/component" | toYaml | nindent 2 }}
matchExpressions:
  - {key: app.kubernetes.io/component, operator: In, values: [node, read-replica]}
{{- else }}
  {{- include "mainstem.selectorLabels" . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The labels of the other pods: hooks and tests. */}}
{{- define "mainstem.toolLabels" -}}
app.kubernetes.io/name: {{ include "mainstem.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: tool
{{- end }}

{{- define "mainstem.metaLabels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "mainstem.labels" -}}
{{ include "mainstem.selectorLabels" . }}
{{ include "mainstem.metaLabels" . }}
{{- end }}

{{- define "mainstem.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end }}
{{- end }}

{{- define "mainstem.bootstrapExpect" -}}
{{- if kindIs "invalid" .Values.cluster.bootstrapExpect }}{{ min 3 (int .Values.replicaCount) }}{{ else }}{{ int .Values.cluster.bootstrapExpect }}{{ end }}
{{- end }}

{{/* The gossip addresses of the first nodes. Later nodes are not listed, so that scaling up does not restart the existing nodes. */}}
{{- define "mainstem.join" -}}
{{- $root := omit . "ReadReplica" -}}
{{- $names := list -}}
{{- range $i := until (int (include "mainstem.bootstrapExpect" .)) -}}
{{- $names = append $names (printf "%s-%d.%s.%s.svc.%s:4439" (include "mainstem.fullname" $root) $i (include "mainstem.peers" $root) $root.Release.Namespace $root.Values.clusterDomain) -}}
{{- end -}}
{{ join "," $names }}
{{- end }}

{{- define "mainstem.adminSecret" -}}
{{ default (printf "%s-admin" (include "mainstem.fullname" .)) .Values.cluster.adminToken.existingSecret }}
{{- end }}

{{- define "mainstem.joinSecret" -}}
{{ default (printf "%s-join" (include "mainstem.fullname" .)) .Values.cluster.joinToken.existingSecret }}
{{- end }}

{{- define "mainstem.url" -}}
{{ ternary "http" "https" (eq .Values.tls.client.mode "http") }}://{{ include "mainstem.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}
{{- end }}

{{- define "mainstem.adminURL" -}}
http://{{ include "mainstem.fullname" . }}-admin.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:4440
{{- end }}

{{/* Converts nested settings to environment variables: {limits: {chunk_bytes: 1MiB}} becomes DS_LIMITS__CHUNK_BYTES. */}}
{{- define "mainstem.settings" -}}
{{- $prefix := .prefix -}}
{{- range $key := keys .settings | sortAlpha }}
{{- $value := get $.settings $key }}
{{- $name := printf "%s%s" $prefix (upper $key) }}
{{- if kindIs "map" $value }}
{{- include "mainstem.settings" (dict "prefix" (printf "%s__" $name) "settings" $value) }}
{{- else if kindIs "slice" $value }}
- name: {{ $name }}
  value: {{ ternary (toJson $value) (join "," $value) (kindIs "map" (first $value)) | quote }}
{{- else if kindIs "float64" $value }}
- name: {{ $name }}
  value: {{ $value | toJson | quote }}
{{- else if not (kindIs "invalid" $value) }}
- name: {{ $name }}
  value: {{ $value | toString | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if lookup works. It does not in `helm template`, in Argo CD and in a client-side dry run. */}}
{{- define "mainstem.canLookUp" -}}
{{ if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* Both contexts repeat their defaults, which are missing after an upgrade from an older chart with --reuse-values. */}}
{{- define "mainstem.podSecurity" -}}
{{- with .Values.podSecurityContext }}
{{- toYaml . }}
{{- else -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}
{{- end }}

{{- define "mainstem.containerSecurity" -}}
{{- with .Values.securityContext }}
{{- toYaml . }}
{{- else -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
capabilities:
  drop: [ALL]
seccompProfile:
  type: RuntimeDefault
{{- end }}
{{- end }}

{{/* Without an explicit partition, a pod that is deleted during a rollout can return with the old template. */}}
{{- define "mainstem.updateStrategy" -}}
{{- $strategy := ternary dict (default dict .Values.updateStrategy) (default false .Values.maintenance) }}
{{- if eq (default "" $strategy.type) "OnDelete" -}}
type: OnDelete
{{- else }}
{{- mergeOverwrite (dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0)) $strategy | toYaml }}
{{- end }}
{{- end }}

{{/* The variable, mount and volume of trustedCA. The value is missing after an upgrade with --reuse-values. */}}
{{- define "mainstem.trustedCA" -}}
{{- $ca := default dict .Values.trustedCA }}
{{- if or $ca.configMap $ca.secret }}
{{- $items := list (dict "key" (default "ca.crt" $ca.key) "path" "ca.crt") }}
env:
  - name: SSL_CERT_DIR
    value: /etc/ssl/certs:/etc/mainstem/trusted-ca
mounts:
  - name: mainstem-trusted-ca
    mountPath: /etc/mainstem/trusted-ca
    readOnly: true
volumes:
  - name: mainstem-trusted-ca
    {{- if $ca.configMap }}
    configMap: {{ dict "name" $ca.configMap "items" $items | toJson }}
    {{- else }}
    secret: {{ dict "secretName" $ca.secret "items" $items | toJson }}
    {{- end }}
{{- end }}
{{- end }}

{{/* Rejects combinations of values that a JSON schema cannot express. */}}
{{- define "mainstem.check" -}}
{{- if and (ne .Values.tls.client.mode "http") (not .Values.tls.client.secretName) }}
{{- fail (printf "tls.client.mode is %s, but tls.client.secretName is empty: create a Secret with tls.crt and tls.key, and set tls.client.secretName to its name" .Values.tls.client.mode) }}
{{- end }}
{{- if and .Values.tls.client.secretName (eq .Values.tls.client.mode "http") }}
{{- fail "tls.client.secretName is set, but tls.client.mode is http: set tls.client.mode to tls or mtls, or remove tls.client.secretName" }}
{{- end }}
{{- if and (ne .Values.tls.peer.mode "off") (not .Values.tls.peer.secretName) }}
{{- fail (printf "tls.peer.mode is %s, but tls.peer.secretName is empty: create a Secret with tls.crt and tls.key, and set tls.peer.secretName to its name" .Values.tls.peer.mode) }}
{{- end }}
{{- if lt (int .Values.replicaCount) (int (include "mainstem.bootstrapExpect" .)) }}
{{- fail (printf "cluster.bootstrapExpect is %s, but replicaCount is only %d: the nodes would wait forever for the others. Remove cluster.bootstrapExpect" (include "mainstem.bootstrapExpect" .) (int .Values.replicaCount)) }}
{{- end }}
{{- if and (gt (int .Values.replicaCount) 1) (eq (int (include "mainstem.bootstrapExpect" .)) 1) }}
{{- fail "cluster.bootstrapExpect is 1, but replicaCount is higher: if the first node lost its volume, it would create a second cluster. Remove cluster.bootstrapExpect" }}
{{- end }}
{{- if and .Values.maintenance (gt (int .Values.replicaCount) (int (include "mainstem.bootstrapExpect" .))) }}
{{- fail (printf "after maintenance, nodes with empty volumes could create a second cluster: set cluster.bootstrapExpect to %d, and keep it until all nodes have rejoined" (int .Values.replicaCount)) }}
{{- end }}
{{- if and (not .Values.auth.existingSecret) (or .Values.auth.apiKey .Values.auth.apiKeys .Values.auth.jwtKey .Values.auth.jwks .Values.auth.signedUrlSecrets) }}
{{- fail "auth.apiKey, auth.apiKeys, auth.jwtKey, auth.jwks and auth.signedUrlSecrets are keys of a Secret, but auth.existingSecret is empty: set it to the name of the Secret" }}
{{- end }}
{{- if and .Values.auth.existingSecret (not (or .Values.auth.apiKey .Values.auth.apiKeys .Values.auth.jwtKey .Values.auth.jwks .Values.auth.signedUrlSecrets)) }}
{{- fail "auth.existingSecret is set, but auth.apiKey, auth.apiKeys, auth.jwtKey, auth.jwks and auth.signedUrlSecrets are empty: set at least one of them to a key of the Secret" }}
{{- end }}
{{- if and .Values.auth.existingSecret (dig "auth" "allow_anonymous" false .Values.config) }}
{{- fail "auth.existingSecret and config.auth.allow_anonymous are both set, and a node does not start with both: remove one of them" }}
{{- end }}
{{- if and (ne (empty .Values.cluster.adminToken.existingSecret) (empty .Values.cluster.joinToken.existingSecret)) (not (include "mainstem.canLookUp" .)) }}
{{- fail "this rendering cannot look up a generated token, and would replace it each time: set both cluster.adminToken.existingSecret and cluster.joinToken.existingSecret, or neither; for a dry run, use --dry-run=server" }}
{{- end }}
{{- if and (.Values.trustedCA).configMap (.Values.trustedCA).secret }}
{{- fail "trustedCA.configMap and trustedCA.secret are both set: put all certificates into one of them" }}
{{- end }}
{{- range .Values.ingress.hosts }}
{{- if and .readReplicas (not ($.Values.readReplicas).count) }}
{{- fail (printf "the host %s of the Ingress uses read replicas, but readReplicas.count is 0: set it, or remove readReplicas from the host" .host) }}
{{- end }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.hosts) }}
{{- fail "ingress.enabled is true, but ingress.hosts is empty: add a host" }}
{{- end }}
{{- end }}
