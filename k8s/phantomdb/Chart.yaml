apiVersion: v2
name: phantomdb
description: A cluster of PhantomDB, a PostgreSQL-compatible SQL server
type: application
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.25.0-0"
