"""What happens to a PhantomCluster, while the operator is killed at random."""

import json
import secrets
from functools import partial

from local import check, failure

from e2e.control_plane import Object, wait
from e2e.installation import NAME, PLACED, execute
from e2e.phantom_cluster import PhantomCluster
from e2e.release import Release


def operator_lifecycle(cluster: PhantomCluster) -> None:
    volume = cluster.create_backup_volume()
    cluster.set_secret("backups", {"passphrase": "a passphrase for the backups"})
    backup = {"location": "/backups/it's all", "passphraseSecret": "backups"}
    cluster.install({"image": "phantomdb:older", "backup": backup}, volume)
    create_placed_table(cluster)
    with cluster.phase("3 to 6 nodes", replicas=6):
        cluster.kubectl(f"scale phantomcluster {NAME} --replicas=6")
    with cluster.phase("6 to 3 nodes"):
        cluster.change({"replicas": 3})
    check(len(cluster.history("")) == 6, "scaling restarts pods")
    with cluster.phase("upgrade"):
        cluster.change({"image": "phantomdb:current"})
    check({cluster.pod(ordinal).container["image"] for ordinal in range(3)} == {"phantomdb:current"}, "a pod is outdated")
    with cluster.phase("bad image and revert"):
        revert_bad_image(cluster)
    with cluster.phase("eviction of each pod"):
        evict_all(cluster)
    with cluster.phase("lost volume of the leader"):
        cluster.lose_volumes(*(ordinal for ordinal, member in cluster.members().items() if member["role"] == "leader"))
    lose_all_volumes(cluster)
    cluster.delete()
    cluster.kubectl(f"delete secret {NAME}-initialized {NAME}-join-token")
    cluster.install({"restoreFrom": backup}, volume)
    cluster.check_settled(3)
    check(not cluster.max_wait or cluster.longest_wait <= cluster.max_wait, f"a commit took {cluster.longest_wait:.2f} s")


def create_placed_table(cluster: PhantomCluster) -> None:
    cluster.psql(0, PLACED)
    cluster.create_table("placed")
    cluster.psql(0, "SELECT pg_split_range('writes', rpad(digit, 32, '0')::uuid) FROM unnest('{2,5,8,a,d}'::text[]) AS digit")
    placed = "SELECT count(*) >= 6 FROM pg_ranges WHERE placement <> 'global' AND state = 'ok'"
    wait("the ranges were placed", lambda: cluster.psql(0, placed) == "t")


def revert_bad_image(cluster: PhantomCluster) -> None:
    pods = [cluster.pod(ordinal) for ordinal in range(3)]
    cluster.patch({"image": "phantomdb:missing"})
    wait("a pod had the image", lambda: cluster.history("")[-1].container["image"] == "phantomdb:missing")
    cluster.wait_for("PodNotReady")
    check("disruption budget" in cluster.evict(next(filter(cluster.is_ready, range(3)))), "a second pod can be evicted")
    cluster.change({"image": "phantomdb:current"})
    check(sum(pod.deleted.is_set() for pod in pods) == 1, "a second pod was stopped")


def evict_all(cluster: PhantomCluster) -> None:
    """As fast as the PodDisruptionBudget allows. Each pod returns at a new address."""
    for ordinal in range(3):
        wait(f"pod {ordinal} was evicted", lambda ordinal=ordinal: not cluster.evict(ordinal))


def lose_all_volumes(cluster: PhantomCluster) -> None:
    cluster.wait_for("BackupsWorking")
    now = cluster.psql(0, "SELECT now()")
    archived = f"SELECT archived_until > '{now}'::timestamptz + interval '2 s' FROM pg_backup_schedules"
    wait("all commits were archived", lambda: cluster.psql(0, archived) == "t")
    cluster.lose_volumes(0, 1, 2)
    cluster.wait_for("VolumesLost")
    check(not cluster.items("persistentvolumeclaims"), "the operator has created empty volumes")


def server_overlay(fields: Object) -> Object:
    return {"podOverlay": {"spec": {"containers": [{"name": "phantomdb"} | fields]}}}


REFUSED: dict[str, Object] = {
    "spec.replicas: Required": {"replicas": None},
    "spec.storage.size": {"storage": {"size": "20"}},
    "controls this option": {"extraArgs": ["--data-dir=/tmp"]},
    "only a new cluster": {"restoreFrom": {"location": "/backups"}},
    "helmRelease cannot change": {"helmRelease": "other"},
    "userId cannot change": {"userId": "auto"},
    "either keySecret or keyCommand": {"encryption": {}},
    "each step is a rotation": {"credentialsGeneration": 27},
    "spec.backup.keep": {"backup": {"location": "/backups", "keep": "7"}},
}
REPORTED: dict[str, Object] = {
    "must support resize": {"storage": {"size": "1Ti"}},
    "no StorageClass": {"storage": {"className": "missing"}},
    "the Secret missing": {"tlsSecret": "missing"},
    "must be less than or equal to memory limit": {"resources": {"requests": {"memory": "5Gi"}}},
    "not a name": {"service": {"annotations": {"not a name": "x"}}},
    "violates PodSecurity": server_overlay({"securityContext": {"runAsNonRoot": False}}),
    "unknown field": server_overlay({"enviroment": []}),
    "cannot change spec.containers[phantomdb].volumeMounts[/data].name": server_overlay(
        {"volumeMounts": [{"name": "tmp", "mountPath": "/data"}]}
    ),
}


def operator_bad_input(cluster: PhantomCluster) -> None:
    spec = {"replicas": 1, "storage": {"size": "1Gi", "className": "fixed"}}
    cluster.kubectl(f"create service clusterip {NAME} --tcp=80")
    cluster.create(spec)
    cluster.wait_for("InvalidSpec", "belongs to something else")
    cluster.kubectl(f"delete service {NAME}")
    cluster.wait_for("Reconciled")
    cluster.password = cluster.secret(f"{NAME}-password", "password")
    cluster.create_table()
    before = cluster.inventory()
    for reason, change in REFUSED.items():
        cluster.refuses(reason, change)
    for reason, change in REPORTED.items():
        with cluster.invalid(reason, change | {"image": "phantomdb:older"}):
            cluster.wait_for("InvalidSpec", "see the condition Valid")
    holder = cluster.operator.holder()
    cluster.operator.kubectl(f"delete pod {holder}")
    cluster.change({"disruptionBudget": False})
    check(not cluster.kubectl("get poddisruptionbudgets --output=name"), "the budget remains")
    check(cluster.inventory() == before, "an invalid change, or another operator, has changed pods or volumes")

    # Repairs go on, with the last template that has worked.
    with cluster.invalid("the Secret missing", {"tlsSecret": "missing"}):
        cluster.kubectl(f"delete pod {NAME}-0")
        cluster.wait_until_ready(1)

    # A deleted resource keeps its data.
    cluster.delete()
    cluster.set_secret("tls", {"tls.crt": cluster.api.certificate.read_text(), "tls.key": cluster.api.key.read_text()})
    cluster.install(spec | {"tlsSecret": "tls", "accessRules": "hostssl all postgres all scram-sha-256\n"})
    check("pg_hba.conf" in failure(lambda: cluster.psql(0, "SELECT 1", user="other")), "the access rules do not apply")
    change_backups(cluster)
    cluster.kubectl(f"delete pvc data-{NAME}-0 --wait=false")
    cluster.wait_for("CannotStop")
    check(set(cluster.psql(0, "TABLE writes").split()) == cluster.committed, "the data is gone")


def change_backups(cluster: PhantomCluster) -> None:
    schedules = partial(cluster.psql, 0, "SELECT location, keep FROM pg_backup_schedules")
    cluster.change({"backup": {"location": "/data/backups/"}})
    cluster.change({"backup": {"keep": "2 days"}})
    cluster.wait_for("BackupsWorking")
    cluster.refuses("another location", {"backup": {"passphraseSecret": "other"}})
    cluster.patch({"backup": {"location": "/usr/backups"}})
    cluster.wait_for("Error", "/usr/backups")
    check(schedules() == "/data/backups/|2 days", f"a bad location has left the schedules {schedules()}")
    cluster.change({"backup": None})
    check(not schedules(), "the schedule remains")


def operator_adoption(cluster: PhantomCluster) -> None:
    release = Release(cluster.kubelet, cluster.namespace)
    release.install({"extraArgs": ["--gc-ttl=5min"]})
    cluster.password = release.password
    cluster.create_table()
    before, members = cluster.inventory(), {member["id"] for member in cluster.members().values()}
    cluster.create({})
    cluster.wait_for("InvalidSpec", "helmRelease")
    cluster.kubectl(f"delete phantomcluster {NAME}")
    cluster.create({"helmRelease": NAME, "replicas": 4, "storage": {"size": "30.5Gi"}})
    cluster.wait_for("InvalidSpec", "with its 3 replicas")
    cluster.patch({"replicas": 3})
    cluster.wait_for("InvalidSpec", "the release sets --gc-ttl")
    check(cluster.inventory() == before, "a refused adoption has changed pods or volumes")
    with cluster.phase("adoption"):
        cluster.change({"extraArgs": ["--gc-ttl=5min"]})
    cluster.kubectl(f"delete secret -l owner=helm,name={NAME}")
    check({member["id"] for member in cluster.members().values()} == members, "the nodes are not the release's")
    owners = {pod["metadata"]["ownerReferences"][0]["kind"] for pod in cluster.items("pods")}
    check(owners == {"PhantomCluster"}, f"the pods belong to {owners}")
    sizes = {claim["spec"]["resources"]["requests"]["storage"] for claim in cluster.items("persistentvolumeclaims")}
    check(sizes == {"31232Mi"}, f"the claims have {sizes}")
    check("fewer than 3" in failure(lambda: cluster.kubectl(f"scale phantomcluster {NAME} --replicas=2")), "it shrinks to 2")

    with cluster.phase("a smaller volume"):
        cluster.change({"storage": {"size": "10Gi"}})
        cluster.kubectl(f"delete pvc data-{NAME}-2")
    check(cluster.items("persistentvolumeclaims")[2]["spec"]["resources"]["requests"] == {"storage": "10Gi"}, "it is as large")


def operator_secrets(cluster: PhantomCluster) -> None:
    def master_keys() -> set[str]:
        command = "phantomdb encryption status --json --data-dir /data/db"
        return {json.loads(execute(cluster.pod(ordinal), command))["master_key"] for ordinal in range(3)}

    old, new = secrets.token_hex(32), secrets.token_hex(32)
    cluster.set_secret("keys", {"keys": old})
    cluster.install({"encryption": {"keySecret": "keys"}})
    cluster.create_table()
    cluster.refuses("cannot be turned off", {"encryption": None})
    cluster.refuses("need a passphraseSecret", {"backup": {"location": "/backups"}})
    earlier = master_keys()
    for keys, reason in ((f"short\n{old}", "32 bytes"), (new, "lacks a master key")):
        cluster.set_secret("keys", {"keys": keys})
        cluster.wait_for("InvalidSpec", reason)
    with cluster.phase("a new master key"):
        cluster.set_secret("keys", {"keys": f"{new}\n{old}"})
    cluster.set_secret("keys", {"keys": new})
    check(master_keys().isdisjoint(earlier), "a node has the old master key")

    token, before = cluster.secret(f"{NAME}-join-token", "token"), cluster.inventory()
    with cluster.phase("new credentials"):
        cluster.change({"credentialsGeneration": 2})
    check(cluster.inventory() == before, "a rotation restarts pods")
    refusal = failure(lambda: execute(cluster.pod(0), f"phantomdb node status --host 127.0.0.1:7432 --join-token={token}"))
    check("join token is wrong" in refusal, f"the old token: {refusal}")
    with cluster.phase("a join with the new token"):
        cluster.lose_volumes(1)


SCENARIOS = [operator_lifecycle, operator_bad_input, operator_adoption, operator_secrets]
