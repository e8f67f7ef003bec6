# An image with `harness` and `python3`. docs/guides/ci.md has the options for `docker run`, and what works without them.
#
#     docker build -t harness .

# The binary is linked dynamically, so BASE_IMAGE needs a glibc at least as new as that of RUST_IMAGE.
# It also needs `useradd`, and must have no user 1000.
ARG RUST_IMAGE=rust:1-slim-bookworm
ARG BASE_IMAGE=python:3.12-slim-bookworm

FROM ${RUST_IMAGE} AS build
WORKDIR /source
COPY . .
RUN cargo install --path . --locked --root /installed

FROM ${BASE_IMAGE}
COPY --from=build /installed/bin/harness /usr/local/bin/harness
# Not root: without namespaces, `harness grade` refuses to run as root.
RUN useradd --create-home --uid 1000 --shell /bin/bash harness \
    && install -d -o harness -g harness /project
USER harness
WORKDIR /project
EXPOSE 8080
# No ENTRYPOINT, as GitLab and dev containers start a shell in the image.
CMD ["harness", "--help"]
