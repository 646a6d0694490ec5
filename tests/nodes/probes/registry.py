"""registry.py DIRECTORY PORT: runs Debian's docker-registry on loopback, with its files in the directory."""

import json
import os
import sys
from pathlib import Path

if __name__ == "__main__":
    directory, port = sys.argv[1:]
    storage = {"filesystem": {"rootdirectory": directory}, "delete": {"enabled": True}}
    config = Path(directory) / "config.yaml"
    config.write_text(json.dumps({"version": 0.1, "http": {"addr": f"127.0.0.1:{port}"}, "storage": storage}))
    os.execvp("docker-registry", ["docker-registry", "serve", str(config)])
