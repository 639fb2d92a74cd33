# Build from the repository root, and run with a volume for the state:
#
#   docker build -f examples/toptwenty/Dockerfile -t toptwenty .
#   openssl rand -hex 16 > token
#   docker run -p 8080:8080 -v toptwenty:/data -v "$PWD/token:/secret/token:ro" toptwenty

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /out/toptwenty ./examples/toptwenty && mkdir /out/data /out/tmp

FROM scratch
COPY --from=build /out/toptwenty /toptwenty
COPY --from=build --chown=65532:65532 /out/data /data
# The control socket, which the millrace command uses, is created in /tmp.
COPY --from=build --chown=65532:65532 /out/tmp /tmp
USER 65532:65532
VOLUME /data
EXPOSE 8080
ENTRYPOINT ["/toptwenty", "-state-dir=/data/state", "-status=:8080", "-status-token-file=/secret/token", "-stop-timeout=8s", "-log-json"]
