# A static maint binary in an otherwise empty image. From the repository root:
#   docker build -f deploy/image/Dockerfile -t registry.example/maint:0.1.0 .
# The builder image links statically (musl). Pin it by digest for reproducible builds.
FROM rust:1.95-alpine AS build
RUN apk add --no-cache ca-certificates musl-dev
WORKDIR /maint
COPY Cargo.toml Cargo.lock ./
COPY .cargo .cargo
COPY src src
COPY config config
COPY runbooks runbooks
COPY tests tests
RUN cargo build --locked --release --bin maint && cp target/release/maint /usr/local/bin/maint

FROM scratch
# CA certificates for webhooks. The cluster's CA comes with the pod's service account.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/local/bin/maint /maint
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/maint"]
CMD ["serve"]
