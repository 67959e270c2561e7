{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "mainstem.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
spec:
  podSelector:
    {{- include "mainstem.memberSelector" . | nindent 4 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: client, protocol: TCP}]
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels:
              {{- include "mainstem.toolLabels" $ | nindent 14 }}
      {{- end }}
    - ports:
        - {port: peers, protocol: TCP}
        - {port: gossip, protocol: TCP}
        - {port: gossip-udp, protocol: UDP}
      from:
        - podSelector:
            {{- include "mainstem.memberSelector" . | nindent 12 }}
    - ports: [{port: admin, protocol: TCP}]
      from:
        {{- if .Values.networkPolicy.monitoring }}
        {{- toYaml .Values.networkPolicy.monitoring | nindent 8 }}
        - podSelector:
            matchLabels:
              {{- include "mainstem.toolLabels" . | nindent 14 }}
        {{- else }}
        - namespaceSelector: {}
        {{- end }}
  egress:
    {{- include "mainstem.egress" . | nindent 4 }}
    {{- if .Values.maintenance }}
    - {} # A restore connects to the object store.
    {{- else if .Values.networkPolicy.egress }}
    {{- toYaml .Values.networkPolicy.egress | nindent 4 }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "mainstem.fullname" . }}-tools
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mainstem.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "mainstem.toolLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress: []
  egress:
    {{- include "mainstem.egress" . | nindent 4 }}
{{- end }}
{{- define "mainstem.egress" -}}
- to:
    - podSelector:
        {{- include "mainstem.memberSelector" . | nindent 8 }}
- ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
{{- end }}
