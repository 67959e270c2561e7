{{/* The parts that the pods of the backup, the scale-down and the test have in common. */}}

{{/* The metadata of a pod. Arguments: root, and optionally more labels and annotations. */}}
{{- define "mainstem.toolMetadata" -}}
{{- $values := .root.Values }}
{{- $own := include "mainstem.toolLabels" .root | fromYaml }}
{{- $jobs := default dict $values.jobs }}
{{- $labels := dict }}
{{- range list $values.commonLabels $values.podLabels $jobs.podLabels $own .labels }}
{{- range $name, $value := . }}{{ $_ := set $labels $name $value }}{{ end }}
{{- end }}
{{- $annotations := dict }}
{{- range list $values.podAnnotations $jobs.podAnnotations .annotations }}
{{- range $name, $value := . }}{{ $_ := set $annotations $name $value }}{{ end }}
{{- end }}
{{- dict "labels" $labels "annotations" $annotations | toYaml }}
{{- end }}

{{/* The spec of a pod without its containers. Arguments: root, and optionally more volumes. */}}
{{- define "mainstem.toolPod" -}}
{{- $values := .root.Values -}}
restartPolicy: Never
serviceAccountName: {{ include "mainstem.serviceAccountName" .root }}
automountServiceAccountToken: false
enableServiceLinks: false
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $values $name }}
{{ dict $name . | toYaml }}
{{- end }}
{{- end }}
{{- /* The rules that keep nodes apart could leave no machine for this pod. */}}
{{- with ($values.affinity).nodeAffinity }}
affinity:
  nodeAffinity:
    {{- toYaml . | nindent 4 }}
{{- end }}
securityContext:
  {{- include "mainstem.podSecurity" .root | nindent 2 }}
{{- $ca := include "mainstem.trustedCA" .root | fromYaml }}
{{- with concat (default list .volumes) (default list $ca.volumes) (default list $values.extraVolumes) }}
volumes:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
A container without its name and arguments. Arguments: root, and optionally env, mounts, resources, and secret with the
credentials of an object store.
*/}}
{{- define "mainstem.toolContainer" -}}
{{- $values := .root.Values }}
{{- $ca := include "mainstem.trustedCA" .root | fromYaml }}
{{- $env := concat (default list .env) (default list $ca.env) }}
{{- $envFrom := default list $values.extraEnvFrom }}
{{- $taken := list }}
{{- range $env }}{{ $taken = append $taken .name }}{{ end }}
{{- with .secret }}
{{- $envFrom = append $envFrom (dict "secretRef" (dict "name" .)) }}
{{- /* env overrides envFrom, so the credentials of the nodes would replace those of the Secret. */}}
{{- $taken = concat $taken (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" "AZURE_STORAGE_CONNECTION_STRING") }}
{{- end }}
{{- range $values.extraEnv }}
{{- if not (has .name $taken) }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- $mounts := concat (default list .mounts) (default list $ca.mounts) }}
{{- /* An extra mount can also name a volume that only the nodes have. */}}
{{- range $mount := $values.extraVolumeMounts }}
{{- range $values.extraVolumes }}
{{- if eq .name $mount.name }}{{ $mounts = append $mounts $mount }}{{ end }}
{{- end }}
{{- end -}}
image: {{ include "mainstem.image" .root | quote }}
imagePullPolicy: {{ $values.image.pullPolicy }}
{{- range $name, $list := dict "env" $env "envFrom" $envFrom "volumeMounts" $mounts }}
{{- if $list }}
{{ dict $name $list | toYaml }}
{{- end }}
{{- end }}
{{- $requests := dict "cpu" "100m" "memory" "64Mi" "ephemeral-storage" "16Mi" }}
{{- $limits := dict "memory" "256Mi" "ephemeral-storage" "64Mi" }}
resources:
  {{- mergeOverwrite (dict "requests" $requests "limits" $limits) (default dict .resources) | toYaml | nindent 2 }}
securityContext:
  {{- include "mainstem.containerSecurity" .root | nindent 2 }}
{{- end }}

{{/* The environment of a command that sends administrative requests. */}}
{{- define "mainstem.adminEnv" -}}
- name: DS_URL
  value: {{ include "mainstem.adminURL" . }}
- name: DS_CLUSTER__ADMIN_TOKEN
  valueFrom:
    secretKeyRef:
      name: {{ include "mainstem.adminSecret" . | quote }}
      key: {{ .Values.cluster.adminToken.key | quote }}
{{- end }}
