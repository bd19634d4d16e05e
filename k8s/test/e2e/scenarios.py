"""What happens to a release. Each scenario gets an empty namespace with the `restricted` Pod Security level."""

import re
import textwrap
from concurrent.futures import ThreadPoolExecutor

from local import ROOT, check, failure, run

from e2e.control_plane import Object, wait
from e2e.installation import NAME, PLACED, execute
from e2e.kubelet import IPV6_LABEL, REGION, ZONE
from e2e.load import under_load
from e2e.release import Release

# The commit of the newest release.
RELEASED = "a1e1434e"


def upgrade(release: Release) -> None:
    """From the released chart and its values to this one, with a new image and join token."""
    directory = release.api.directory
    run(["git", "-C", str(ROOT), "archive", f"--output={directory}/released.tgz", f"{RELEASED}:k8s", NAME])
    release.install({"image": {"tag": "older"}}, f"{directory}/released.tgz")
    release.wait_until_ready(3)
    release.create_table()
    release.kubectl("create secret generic rotated --from-literal=token=the-second-join-token")
    values: Object = {"image": {"tag": ""}, "joinToken": {"existingSecret": "rotated"}}
    release.refuses("another join token", values | {"replicas": 4})
    with under_load(release):
        release.upgrade(values)
        release.check_settled(3)
        order = re.findall(r"evicted \S+-(\d)", release.pod("rollout").log.read_text())
        check(order == ["2", "1", "0"], f"the pods were evicted in the order {order}")
        release.upgrade({"replicas": 4})
    release.check_settled(4)
    check(release.api.find(f"{release.path}/secrets/{NAME}-initialized"), "an upgraded release could start empty")


def bad_upgrade(release: Release) -> None:
    """A bad image stops no pod, and a bad option only one. The Job has to be safe without the PodDisruptionBudget."""
    release.install({})
    release.create_table()
    with under_load(release):
        release.refuses("pre-upgrade", {"image": {"tag": "missing"}}, "--timeout=5s")
        with ThreadPoolExecutor() as pool:
            upgrading = pool.submit(failure, lambda: release.upgrade({"extraArgs": ["--no-such-option"]}))
            release.wait_for_log(2, "--no-such-option")
            release.kubectl(f"delete poddisruptionbudget {NAME}")
            release.wait_for_log("rollout", f"2 outdated; not ready: {NAME}-2")
            wait("the pod crashed repeatedly", lambda: release.pod(2).restarts >= 2)
            release.kubectl(f'patch job {NAME}-rollout --patch={{"spec":{{"activeDeadlineSeconds":1}}}}')
            check(upgrading.result(), "Helm succeeds with a crashing pod")
        release.helm("rollback", "1")
    release.check_settled(3)
    check(len(release.history(0) + release.history(1)) == 2, "a second pod was stopped")


def scale(release: Release) -> None:
    release.install({})
    release.psql(0, PLACED)
    release.create_table("placed")
    release.check_settled(3)
    down = {"replicas": 3, "confirmScaleDownTo": 3}
    with under_load(release):
        release.upgrade({"replicas": 5})
        release.refuses("confirmScaleDownTo=3", {}, "--reset-values")
        release.refuses("separate upgrades", down | {"storage": {"size": "40Gi"}})
        release.refuses("reject the StatefulSet", down | {"resources": {"requests": {"memory": "5Gi"}}})
        release.refuses("reject the Service", down | {"service": {"annotations": {"not a name": "x"}}})
        release.refuses("fewer than 3", {"replicas": 2, "confirmScaleDownTo": 2})
        release.check_settled(5)
        release.upgrade(down)
    release.check_settled(3)
    order = re.findall(r"decommissioning \S+-(\d),", release.history("scale")[-2].log.read_text())
    check(order == ["4", "3"], f"the nodes left in the order {order}")
    check(len(release.history(0)) == 1, "scaling restarts pods")


def interrupted_scale(release: Release) -> None:
    release.install({"replicas": 4, "confirmScaleDownTo": 3})
    release.create_table()

    def decommission(ordinal: int) -> str:
        return f"phantomdb node decommission {release.members()[ordinal]['id']} --data-dir /data/db"

    # A removed node's pod idles until an upgrade gives it an empty volume.
    execute(release.pod(0), decommission(3))
    release.wait_for_log(3, "this pod idles")
    idle = release.pod(3)
    check(idle.passes(idle.container["livenessProbe"]) and not idle.is_ready, "an idle pod is ready, or would be restarted")
    release.upgrade({})
    release.check_settled(4)

    # A voter cannot leave while the only spare is down. An upgrade takes the removal back.
    command = decommission(1)
    with release.crashed(3):
        wait("the spare was missed", lambda: release.members()[3]["live"] is False)
        execute(release.pod(0), f"{command} >/dev/null 2>&1 &")
        wait("the removal began", lambda: release.members()[1]["state"] == "decommissioning")
        release.upgrade({"rollout": "manual"})
        check(release.members()[1]["state"] == "active", "the removal of a pod that stays goes on")

        # Only a scale-down needs a leader, since another upgrade may be the repair.
        with release.crashed(0, 1, 2):
            release.refuses("no leader", {"replicas": 3})
            release.upgrade({})
        release.wait_until_ready(3)
        release.scale(3)

    # After kubectl scale, an upgrade removes the member that has no pod.
    release.upgrade({"replicas": 3})
    release.check_settled(3)


def grow(release: Release) -> None:
    release.install({"replicas": 1, "storage": {"size": "1.5Gi"}})
    release.create_table()
    larger = {"storage": {"size": "2G"}}
    release.refuses("cannot shrink", {"storage": {"size": "1600M"}})
    release.refuses("className cannot change", {"storage": {"className": "fixed"}})
    release.refuses("reject the StatefulSet", larger | {"podAnnotations": {"not a name": "x"}})
    release.upgrade(larger)
    (claim,) = release.items("persistentvolumeclaims")
    check(claim["spec"]["resources"]["requests"] == {"storage": "2G"}, f"the claim is {claim['spec']}")
    check(len(release.history(0)) == 1, "a larger volume restarts the pod")
    release.check_settled(1)


def locality(release: Release) -> None:
    """The volume is of a class that cannot grow, and the machine loses its labels."""
    release.install({"replicas": 1, "storage": {"className": "fixed"}, "nodeSelector": {"kubernetes.io/hostname": "machine-4"}})
    release.refuses("cannot grow", {"storage": {"size": "1Ti"}})
    check(release.members()[0]["locality"] == "region=eu,zone=eu-1", f"the node is {release.members()}")

    def restart_after(command: str) -> None:
        release.kubectl(command)
        release.kubectl(f"delete pod {NAME}-0")
        release.wait_until_ready(1)
        wait("the node had only a region", lambda: release.members()[0]["locality"] == "region=eu")

    restart_after(f"label node machine-4 {ZONE}-")
    release.kubectl(f"label node machine-4 --overwrite {REGION}=eu {ZONE}=eu-1")
    restart_after(f"delete clusterrolebinding {NAME}-locality.{release.namespace}")
    release.lose_volumes(0)
    release.wait_for_log(0, "localityFromNode=false")


def lost_volumes(release: Release) -> None:
    """First one is lost, and then the majority, which the README's pod recovers."""
    release.install({})
    release.psql(0, PLACED)
    release.create_table("placed")
    release.lose_volumes(0)
    release.wait_until_ready(3)
    release.check_settled(3)

    wait("the survivor had all commits", lambda: release.members()[2]["lag"] == 0)
    release.scale(0)
    (manifest,) = re.findall(r"<<EOF\n(.*?)\n *EOF", (ROOT / "k8s/README.md").read_text(), re.DOTALL)
    release.kubectl("apply -f -", textwrap.dedent(manifest))
    release.kubectl("wait pod/recover --for=condition=Ready --timeout=5m")
    (pod,) = release.kubelet.history(release.namespace, "recover")
    execute(pod, "phantomdb recover --data-dir /data/db --accept-data-loss")
    release.kubectl(f"delete pod/recover pvc/data-{NAME}-0 pvc/data-{NAME}-1")
    release.scale(3)
    release.wait_until_ready(3)
    release.check_settled(3)


def restore(release: Release) -> None:
    """With IPv6 only, mounted files, and the user's own service account and user id."""
    files = {"passphrase": "a passphrase for the backups", "hba.conf": "hostssl all postgres all scram-sha-256\n"}
    release.set_secret("files", files)
    release.kubectl("create serviceaccount own")
    values = {
        "podLabels": {IPV6_LABEL: "true"},
        "userId": 1000680000,
        "serviceAccount": {"existingName": "own"},
        "extraArgs": ["--hba-file=/files/hba.conf"],
        "extraVolumes": [
            release.create_backup_volume(),
            {"name": "files", "secret": {"secretName": "files"}},
        ],
        "extraVolumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in ("backups", "files")],
    }
    release.install(values | {"replicas": 1})
    release.create_table()
    check("pg_hba.conf" in failure(lambda: release.psql(0, "SELECT 1", user="other")), "the access rules do not apply")
    release.psql(0, "BACKUP CLUSTER TO '/backups/all' WITH (passphrase_file = '/files/passphrase')")
    release.lose_volumes(0)
    release.wait_for_log(0, "refusing to create an empty one")

    release.helm("uninstall")
    release.kubectl(f"delete pvc -l app.kubernetes.io/instance={NAME}")
    release.kubectl(f"delete secret {NAME}-initialized")
    release.install(values | {"restore": {"from": "/backups/all", "passphraseFile": "/files/passphrase"}})
    release.check_settled(3)

    # The backup lacks the latest rows, so the release must not fall back to it either.
    release.lose_volumes(0, 1, 2)
    for ordinal in (1, 2):
        release.wait_for_log(ordinal, "no cluster can be joined yet")
    release.wait_for_log(0, "refusing to create an empty one")
    check("Restoring" not in release.pod(0).log.read_text(), "the backup was restored again")
    release.kubectl(f"delete secret {NAME}-initialized")
    release.wait_until_ready(3)
    check(release.psql(0, "SELECT to_regclass('writes')") == "", "the new database is not empty")


SCENARIOS = [upgrade, bad_upgrade, scale, interrupted_scale, grow, locality, lost_volumes, restore]
