FROM scratch
COPY Dockerfile /
CMD ["/app"]
