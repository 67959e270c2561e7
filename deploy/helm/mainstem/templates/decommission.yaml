{{- /*
This Job runs before an upgrade that lowers replicaCount or readReplicas.count. It removes the members whose
pods the upgrade deletes: a member that is only stopped still counts for the quorum. Other upgrades do not
create the Job, because they must also work while the cluster is unavailable. A client-side dry run cannot
look up the StatefulSet and always shows the Job. An upgrade that adds this chart to a parent chart finds no
StatefulSet either, but has no members to remove.
*/}}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "mainstem.fullname" .) }}
{{- $unknown := and (not $found) (not (include "mainstem.canLookUp" .)) }}
{{- $lowers := or $unknown (gt (int (dig "spec" "replicas" 0 (default dict $found))) (int .Values.replicaCount)) }}
{{- $readCount := int (.Values.readReplicas).count }}
{{- $reads := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-read" (include "mainstem.fullname" .)) }}
{{- $lowersReads := or (and $unknown $readCount) (gt (int (dig "spec" "replicas" 0 (default dict $reads))) $readCount) }}
{{- if and .Values.decommission.enabled .Release.IsUpgrade (or $lowers $lowersReads) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "mainstem.fullname" . }}-decommission
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.toolLabels" . | nindent 4 }}
    {{- include "mainstem.metaLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  activeDeadlineSeconds: {{ .Values.decommission.timeoutSeconds }}
  template:
    metadata:
      {{- include "mainstem.toolMetadata" (dict "root" .) | nindent 6 }}
    spec:
      {{- include "mainstem.toolPod" (dict "root" .) | nindent 6 }}
      containers:
        - name: decommission
          args: [cluster, scale-down, --prefix, "{{ include "mainstem.fullname" . }}-", --to, "{{ .Values.replicaCount }}"]
          {{- $env := include "mainstem.adminEnv" . | fromYamlArray }}
          {{- include "mainstem.toolContainer" (dict "root" . "env" $env) | nindent 10 }}
        {{- if $lowersReads }}
        - name: read-replicas
          args: [cluster, scale-down, --read-replicas, --prefix, "{{ include "mainstem.fullname" . }}-read-", --to, "{{ $readCount }}"]
          {{- include "mainstem.toolContainer" (dict "root" . "env" $env) | nindent 10 }}
        {{- end }}
{{- end }}
