"""Validates the manual's FlinkDeployment against the CustomResourceDefinition in the first argument."""

import pathlib
import re
import sys

import jsonschema
import yaml


def forbid_unknown_fields(schema):
    """Kubernetes drops or rejects unknown fields, whereas JSON Schema allows them."""
    if "properties" in schema:
        schema.setdefault("additionalProperties", False)
        for field in schema["properties"].values():
            forbid_unknown_fields(field)
    if "items" in schema:
        forbid_unknown_fields(schema["items"])


page = pathlib.Path("docs/runners/flink-deployment.md").read_text()
manifest = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.S)[1])
definition = yaml.safe_load(pathlib.Path(sys.argv[1]).read_text())["spec"]

versions = {f"{definition['group']}/{v['name']}": v for v in definition["versions"]}
schema = versions[manifest["apiVersion"]]["schema"]["openAPIV3Schema"]
schema["properties"].update(apiVersion={}, metadata={}, kind={"enum": [definition["names"]["kind"]]})
forbid_unknown_fields(schema)
jsonschema.Draft4Validator(schema).validate(manifest)
