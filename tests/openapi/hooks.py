"""Points most requests at objects that exist. With random names, nearly every response would be 404."""

import itertools
import json
import os
import re
import zlib

import schemathesis

NAMES = json.loads(os.environ["NAMES"])
CREATES = {"createSubcluster", "createWithoutTemplates", "createEmpty"}
new_names = (f"new-{os.getpid()}-{number}" for number in itertools.count())
# The newest revision of the subcluster, as far as responses have shown it.
head = json.loads(os.environ["HEAD"])

for service in "upload", "receive":
    schemathesis.serializer.alias(f"application/x-git-{service}-pack-request", "application/octet-stream")
schemathesis.serializer.alias("application/x-ecconfigd-joint-push-request", "application/octet-stream")


def operation_id(case):
    return case.operation.definition.raw["operationId"]


@schemathesis.hook
def before_call(context, case, kwargs):
    is_example = case.meta is None or case.meta.phase.name == "examples"
    # Otherwise a request could lock out an account that sends the requests.
    if (case.path_parameters or {}).get("account") in ("admin", "monitoring"):
        case.path_parameters["account"] = NAMES["account"]
    # This depends only on the request, so that a failure can be reproduced.
    if not is_example and zlib.crc32(ascii((case.path_parameters, case.query, case.body)).encode()) % 4 == 0:
        return
    case.path_parameters = {name: NAMES.get(name, value) for name, value in (case.path_parameters or {}).items()}
    if operation_id(case) in CREATES and is_example:
        case.path_parameters["subcluster"] = next(new_names)
    if operation_id(case) in ("setConflict", "clearConflict", "createSecretKey"):
        case.path_parameters["subcluster"] = "spare"
    if operation_id(case) == "deleteSubcluster":
        case.path_parameters["subcluster"] = "unused"
    if operation_id(case) == "revokeJoinTokens":
        case.path_parameters["node"] = "mta3"
    if operation_id(case) == "compareSecrets" and is_example:
        case.body["other"] = NAMES["subcluster"]
    if operation_id(case) == "readSecrets" and is_example:
        case.body["paths"] = []
    if operation_id(case) == "getEffect" and is_example:
        case.query = {"revision": head["revision"], "at": head["revision"]}
    if isinstance(case.body, dict):
        for field in "commit", "other_commit":
            if re.fullmatch("[0-9a-f]{40}", str(case.body.get(field))):
                case.body[field] = head["commit"]
        if isinstance(case.body.get("expected_revision"), int):
            case.body["expected_revision"] = head["revision"]


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code >= 400:
        return
    with open(os.environ["SUCCEEDED"], "a") as file:
        print(operation_id(case), file=file)
    if operation_id(case) == "commit" and case.path_parameters["subcluster"] == NAMES["subcluster"]:
        if response.json()["revision"]:
            head.update(response.json())
