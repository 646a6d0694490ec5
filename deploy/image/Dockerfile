# A static maint binary in an otherwise empty image. From the repository root:
#   docker build -f deploy/image/Dockerfile -t registry.example/maint:0.9.0 .
# Pin the builder image by digest for reproducible builds. config.json has the same settings for `archive`.
FROM rust:1.100-bookworm AS build
WORKDIR /maint
COPY . .
RUN binary=$(deploy/image/build) && cp "$binary" /usr/local/bin/maint

FROM scratch
# CA certificates for webhooks. The cluster's CA comes with the pod's service account.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/local/bin/maint /maint
# Action `pod` searches these directories on the node. The last is that of NixOS.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/run/current-system/sw/bin
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/maint"]
CMD ["serve"]
