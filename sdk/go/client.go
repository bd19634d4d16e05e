// Package phantomdb is the PhantomDB client, over pgx. It discovers the nodes of a cluster, and runs transactions that commit
// exactly once across a failover.
//
// A [Client] borrows connections from a pool, which cluster.go fills from the healthy nodes (nodes.go). transaction.go decides
// whether a failed [Attempt] is retried, resolved or returned. The package phantomgorm applies the same rules to GORM.
// A [Collection] has documents, and a [Field] makes their filters and updates. A [ChangeStream] reads a replication slot.
package phantomdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

const defaultNodeTimeout = 5 * time.Second

// Options configure a [Client]. The zero value has the defaults.
type Options struct {
	// NoDiscovery restricts the client to the given hosts, such as a load balancer.
	NoDiscovery bool
	// NodeTimeout bounds a connection attempt and a probe, and is the time between probes. The default is 5 s.
	NodeTimeout time.Duration
	// MaxStaleness is how far a follower read may be out of date.
	MaxStaleness time.Duration
	// Configure may change the configuration of the pools, such as MaxConns, before the client adds its hooks.
	Configure func(*pgxpool.Config)
}

// Client has pools of connections to a cluster. It is safe for concurrent use.
type Client struct {
	// Pool is for single statements, which are not retried.
	Pool *pgxpool.Pool
	// Follower is read-only. Its queries run on a follower if they can.
	Follower *pgxpool.Pool

	cluster *cluster
}

// Connect connects to a cluster, or returns pgx's error if no node accepts. The connection string may list several hosts.
func Connect(ctx context.Context, connString string, options Options) (*Client, error) {
	config, err := pgxpool.ParseConfig(connString)
	if err != nil {
		return nil, redact(err)
	}
	if options.NodeTimeout < 0 {
		return nil, errors.New("phantomdb: NodeTimeout must not be negative")
	}
	if options.Configure != nil {
		options.Configure(config)
	}
	client := &Client{cluster: newCluster(config, cmp.Or(options.NodeTimeout, defaultNodeTimeout))}
	// The pools open their minimum of connections in the background, which must outlive ctx.
	if client.Pool, err = pgxpool.NewWithConfig(client.cluster.ctx, config); err != nil {
		client.cluster.close()
		return nil, err
	}
	if client.Follower, err = pgxpool.NewWithConfig(client.cluster.ctx, followerConfig(config, options.MaxStaleness)); err != nil {
		client.Pool.Close()
		client.cluster.close()
		return nil, err
	}
	if err := client.Pool.Ping(ctx); err != nil {
		client.Close()
		return nil, err
	}
	go client.cluster.probeForever()
	if !options.NoDiscovery {
		go client.cluster.discoverForever()
	}
	return client, nil
}

// followerConfig uses startup parameters, because a SET would leak to the next borrower.
func followerConfig(config *pgxpool.Config, maxStaleness time.Duration) *pgxpool.Config {
	config = config.Copy()
	config.MinConns = 0
	params := config.ConnConfig.RuntimeParams
	params["phantom.read_from"] = "follower"
	params["phantom.max_staleness"] = fmt.Sprintf("%dms", maxStaleness.Milliseconds())
	params["default_transaction_read_only"] = "on"
	// Staleness applies only at this level.
	params["default_transaction_isolation"] = "read committed"
	return config
}

// Nodes returns the given and the discovered addresses.
func (c *Client) Nodes() []string {
	return c.cluster.nodes.all()
}

// Close waits for the borrowed connections, and closes all.
func (c *Client) Close() {
	c.Pool.Close()
	c.Follower.Close()
	c.cluster.close()
}
