{{/*
Not empty if the values give the nodes a credential, or permit anonymous access. A node checks this again at its start,
so a wrong guess about extraEnv or extraArgs opens nothing.
*/}}
{{- define "mainstem.choosesAccess" -}}
{{- $auth := dig "auth" dict .Values.config }}
{{- $variables := "DS_AUTH__(ALLOW_ANONYMOUS|API_KEY|SIGNED_URL|JWT__KEY|JWT__JWKS|FORWARD__URL)" }}
{{- $flags := "--(allow-anonymous|auth-(keys|signed-url|jwt-key|jwks|forward))" }}
{{- $extra := list .Values.extraEnv .Values.extraArgs | toJson | regexMatch (printf "%s|%s" $variables $flags) }}
{{- if or .Values.auth.existingSecret (eq .Values.tls.client.mode "mtls") $auth.allow_anonymous ($auth.jwt).jwks_url ($auth.forward).url $extra -}}
true
{{- end }}
{{- end }}

{{/*
Not empty if the nodes use the generated key. The key is in the immutable Secret of the join token, so it can only
arise with a new cluster: the clients of a running one would not have it.
*/}}
{{- define "mainstem.generatesKey" -}}
{{- $wanted := ne (toString .Values.auth.generateKey) "false" }}
{{- $chosen := include "mainstem.choosesAccess" . }}
{{- $ownJoin := .Values.cluster.joinToken.existingSecret }}
{{- $canLookUp := include "mainstem.canLookUp" . }}
{{- $join := lookup "v1" "Secret" .Release.Namespace (printf "%s-join" (include "mainstem.fullname" .)) }}
{{- $runs := or $join (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "mainstem.fullname" .)) }}
{{- $choices := "Set auth.existingSecret and auth.apiKey or auth.apiKeys, once your clients send the key. Or stay open with config.auth.allow_anonymous=true, and list your web pages in config.http.cors_origins. If the nodes get a credential from extraEnvFrom, set auth.generateKey=false" }}
{{- if not $wanted }}
{{- else if and (not $ownJoin) (dig "data" "api-key" "" $join) }}
{{- if not (or .Values.auth.apiKey (dig "auth" "allow_anonymous" false .Values.config)) }}true{{ end }}
{{- else if $chosen }}
{{- else if $ownJoin }}
{{- fail (printf "the nodes need a credential, and the chart generates a key only together with the join token. %s" $choices) }}
{{- else if $runs }}
{{- fail (printf "the nodes need a credential, and the chart adds no key to a running release, because it would lock out all clients. %s" $choices) }}
{{- else if and .Release.IsUpgrade (not $canLookUp) }}
{{- fail (printf "the nodes need a credential, and this rendering of an upgrade cannot look up a generated key; for a dry run or helm diff, use --dry-run=server, and in Helmfile, add this flag to helmDefaults.diffArgs. If the release has no generated key: %s" $choices) }}
{{- else -}}
true
{{- end }}
{{- end }}

{{/* The source of a variable with the single API key of the nodes. Empty if they have none. */}}
{{- define "mainstem.apiKey" -}}
{{- if include "mainstem.generatesKey" . -}}
secretKeyRef: {{ dict "name" (include "mainstem.joinSecret" .) "key" "api-key" | toJson }}
{{- else if .Values.auth.apiKey -}}
secretKeyRef: {{ dict "name" .Values.auth.existingSecret "key" .Values.auth.apiKey | toJson }}
{{- end }}
{{- end }}
