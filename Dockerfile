# syntax=docker/dockerfile:1
# The image contains the program, licences, CA certificates and time zones, and nothing else.
#
# The argument PARTS selects where these files come from: with "build", this file builds them; with
# "host", deploy/image.sh has written them to the directory parts of the context.
ARG PARTS=build

# Go cross-compiles, so an image for another processor needs no emulator.
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=""
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=${TARGETARCH} go build -trimpath \
      -ldflags "-s -w -X main.version=${VERSION:-$(cat VERSION)}" -o /out/mainstem ./cmd/mainstem \
 && mkdir -p /out/data /out/root/tmp /out/licenses && chmod 1777 /out/root/tmp \
 && cp LICENSE NOTICE /out/licenses/ \
 && cp /etc/ssl/certs/ca-certificates.crt /usr/local/go/lib/time/zoneinfo.zip /out/

FROM scratch AS host
COPY parts /out/

FROM ${PARTS} AS parts

FROM scratch
ARG VERSION=""
ARG REVISION=unknown
LABEL org.opencontainers.image.title="mainstem" \
      org.opencontainers.image.description="A clustered, replicated store of append-only streams" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=parts /out/ca-certificates.crt /etc/ssl/certs/
COPY --from=parts /out/zoneinfo.zip /usr/share/zoneinfo.zip
COPY --from=parts /out/licenses /licenses
COPY --from=parts /out/mainstem /mainstem
COPY --from=parts --chown=65532:65532 /out/data /data
# COPY does not keep the mode of the directory that it names, so /tmp comes with its parent.
COPY --from=parts /out/root/ /
ENV ZONEINFO=/usr/share/zoneinfo.zip \
    DS_STORAGE__DATA_DIR=/data
USER 65532:65532
VOLUME /data
EXPOSE 4437 4438 4439
HEALTHCHECK --interval=5s --timeout=6s --start-period=60s --retries=3 CMD ["/mainstem", "health", "--ready"]
ENTRYPOINT ["/mainstem"]
CMD ["serve"]
