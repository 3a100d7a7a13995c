"""Judges the documents on its standard input by the schemas of a Kubernetes version."""
import sys

import kubernetes_validate
import yaml

for document in yaml.safe_load_all(sys.stdin):
    kubernetes_validate.validate(document, sys.argv[1], strict=True)
    print(document["kind"])
