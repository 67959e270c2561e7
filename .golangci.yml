# A short list of linters that find mistakes. test/source/architecture_test.go checks the imports.
version: "2"

run:
  build-tags: [mutants]

linters:
  default: none
  enable:
    - copyloopvar
    - errcheck
    - govet
    - ineffassign
    - staticcheck
    - unused
  settings:
    errcheck:
      exclude-functions: # The next read or write fails if the connection is closed.
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
    staticcheck:
      checks: ["SA*", "S1*"]
  exclusions:
    presets:
      - std-error-handling # Close, Flush and Print
    rules:
      - path: _test\.go
        linters: [errcheck, ineffassign]
      - path: cluster/node\.go
        text: SA2001 # Close waits for a lock
