"""What a user does with running nodes: log in, write, read, lose one."""

import json
import re
from typing import Any

from local import Failure, Node, check, run


class Cluster:
    """Started nodes with a table, to which every write adds the next number."""

    def __init__(self, nodes: list[Node], tls: dict[str, str], password: str) -> None:
        """`tls` are libpq's variables that say how a node's certificate is verified."""
        self.nodes = list(nodes)
        self.rows = 0
        self.start_all()
        self.env = tls | {"PGUSER": "postgres", "PGDATABASE": "postgres", "PGPASSWORD": password}
        self.psql(nodes[-1], "CREATE TABLE numbers (n int PRIMARY KEY)")

    def start_all(self) -> None:
        # Node 1 starts last: Kubernetes and Docker guarantee no order.
        for node in reversed(self.nodes):
            node.start()
        for node in self.nodes:
            node.wait_for_probes()

    def psql(self, node: Node, sql: str, **env: str) -> str:
        where = {"PGHOSTADDR": node.address, "PGPORT": str(node.container.sql_port)}
        return run(["psql", "-XAtqw", "-c", sql], self.env | where | env)

    def rejects_wrong_password(self) -> None:
        for node in self.nodes:
            try:
                output = self.psql(node, "SELECT 'let in'", PGPASSWORD="wrong")
            except Failure as failure:
                output = str(failure)
            check("password authentication failed" in output, f"{node.name} and a wrong password: {output}")

    def write_and_read(self) -> None:
        """Writes through each node, and finds each write through all."""
        for writer in self.nodes:
            self.rows += 1
            self.psql(writer, f"INSERT INTO numbers VALUES ({self.rows})")
            for reader in self.nodes:
                found = self.psql(reader, "SELECT count(*), max(n) FROM numbers")
                check(found == f"{self.rows}|{self.rows}", f"{reader.name} finds {found} after write {self.rows}")

    def members(self) -> list[dict[str, Any]]:
        """`phantomdb node status`."""
        members: list[dict[str, Any]] = json.loads(self.nodes[0].execute("node", "status", "--json"))
        return members

    def status(self) -> dict[str, dict[str, Any]]:
        """The newest member at each IP address."""
        return {member["address"].split(":")[0]: member for member in self.members()}

    def wait_for_votes(self, count: int = 3) -> None:
        """Until three nodes vote the cluster does not survive its leader."""

        def voters() -> int:
            return sum(member["role"] in ("leader", "voter") and member["live"] for member in self.status().values())

        self.nodes[0].wait(f"{count} nodes voted", lambda: voters() == count)

    def leaders(self) -> list[Node]:
        return [node for node in self.nodes if re.search(r"^phantomdb_leader 1(\.0)?$", metrics(node), re.MULTILINE)]

    def lose_leader(self) -> None:
        """The others go on without it, and it comes back with the same arguments and volumes."""
        self.wait_for_votes()
        leaders = self.leaders()
        check(len(leaders) == 1, f"{len(leaders)} nodes say that they lead")
        self.nodes.remove(leaders[0])
        leaders[0].kill()
        self.nodes[0].wait("another node led", self.leaders)
        for node in self.nodes:
            node.wait_for_probes()
        self.write_and_read()
        self.add(leaders[0])

    def add(self, node: Node) -> None:
        node.start()
        node.wait_for_probes()
        self.nodes.append(node)
        self.write_and_read()

    def remove(self, node: Node) -> None:
        self.nodes.remove(node)
        self.nodes[0].execute("node", "decommission", str(self.status()[node.address]["id"]))
        check(self.status()[node.address]["state"] == "removed", f"{node.name} is decommissioned but not removed")
        node.kill()
        self.write_and_read()

    def restart(self, node: Node) -> None:
        self.nodes.remove(node)
        node.stop()
        self.add(node)


def metrics(node: Node) -> str:
    page = node.get(node.container.metrics)
    if page is None:
        raise Failure(f"{node.name} does not serve {node.container.metrics.path}")
    return page
