package phantomdb

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	discoveryInterval = 30 * time.Second
	// A failover breaks many connections at once, and each asks for a discovery.
	minDiscoveryInterval = time.Second
	membersQuery         = `SELECT sql_address, (state = 'active' AND live) IS TRUE
		FROM pg_catalog.pg_nodes WHERE sql_address IS NOT NULL ORDER BY 1`
)

// probeRequest is a GSSENCRequest. The server declines it with one byte, without TLS, authentication or a connection slot.
var probeRequest = []byte{0, 0, 0, 8, 4, 210, 22, 48}

// cluster opens connections to healthy nodes. Goroutines discover the nodes and probe them until ctx ends.
type cluster struct {
	ctx     context.Context
	close   context.CancelFunc
	nodes   *nodes
	timeout time.Duration
	config  *pgx.ConnConfig
	// variants are the ways to connect to one host: with sslmode=prefer, with TLS and without.
	variants        []*pgconn.FallbackConfig
	dial            pgconn.DialFunc
	beforeConnect   func(context.Context, *pgx.ConnConfig) error
	sockets         sync.Map // The keys are *socket.
	discoveryWanted chan struct{}
}

// socket is a connection that a probe can close.
type socket struct {
	net.Conn
	node    string
	cluster *cluster
	// pgx interrupts a read or write with a deadline when the statement's context ends.
	wasInterrupted atomic.Bool
}

func (s *socket) Read(buffer []byte) (int, error) {
	return s.note(s.Conn.Read(buffer))
}

func (s *socket) Write(buffer []byte) (int, error) {
	return s.note(s.Conn.Write(buffer))
}

func (s *socket) note(count int, err error) (int, error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.wasInterrupted.Store(true)
	}
	return count, err
}

func (s *socket) Close() error {
	s.cluster.sockets.Delete(s)
	return s.Conn.Close()
}

// newCluster also adds its hooks to config.
func newCluster(config *pgxpool.Config, timeout time.Duration) *cluster {
	conn := config.ConnConfig
	c := &cluster{timeout: timeout, config: conn, dial: conn.DialFunc, beforeConnect: config.BeforeConnect}
	c.ctx, c.close = context.WithCancel(context.Background())
	c.discoveryWanted = make(chan struct{}, 1)
	var seeds []string
	first := &pgconn.FallbackConfig{Host: conn.Host, Port: conn.Port, TLSConfig: conn.TLSConfig}
	for _, host := range append([]*pgconn.FallbackConfig{first}, conn.Fallbacks...) {
		seeds = append(seeds, net.JoinHostPort(host.Host, strconv.Itoa(int(host.Port))))
		if host.Host == first.Host && host.Port == first.Port {
			c.variants = append(c.variants, host)
		}
	}
	c.nodes = newNodes(seeds)

	conn.ConnectTimeout = cmp.Or(conn.ConnectTimeout, timeout)
	// The dialer resolves the name, so that dialNode knows which node it dials.
	conn.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	conn.DialFunc = c.dialNode
	config.BeforeConnect = func(ctx context.Context, conn *pgx.ConnConfig) error {
		return c.direct(ctx, conn, c.nodes.candidates())
	}
	return c
}

// direct makes config try these nodes in order.
func (c *cluster) direct(ctx context.Context, config *pgx.ConnConfig, nodes []string) error {
	var hosts []*pgconn.FallbackConfig
	for _, node := range nodes {
		host, digits, err := net.SplitHostPort(node)
		port, portErr := strconv.ParseUint(digits, 10, 16)
		if err := errors.Join(err, portErr); err != nil {
			return err
		}
		for _, variant := range c.variants {
			tls := variant.TLSConfig.Clone()
			if tls != nil {
				tls.ServerName = host
			}
			hosts = append(hosts, &pgconn.FallbackConfig{Host: host, Port: uint16(port), TLSConfig: tls})
		}
	}
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = hosts[0].Host, hosts[0].Port, hosts[0].TLSConfig, hosts[1:]
	if c.beforeConnect != nil {
		return c.beforeConnect(ctx, config)
	}
	return nil
}

func (c *cluster) dialNode(ctx context.Context, network, node string) (net.Conn, error) {
	conn, err := c.dial(ctx, network, node)
	if err != nil {
		c.nodes.setFailed(node)
		return nil, err
	}
	s := &socket{Conn: conn, node: node, cluster: c}
	c.sockets.Store(s, nil)
	return s, nil
}

// queryOnce runs one statement on a new connection to the first of the nodes that accepts.
func queryOnce[T any](ctx context.Context, c *cluster, nodes []string, read pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	config := c.config.Copy()
	if err := c.direct(ctx, config, nodes); err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, read)
}

// probeForever closes the connections to silent nodes. A paused or partitioned node closes nothing, and only a probe tells it
// from one that runs a long statement.
func (c *cluster) probeForever() {
	for sleep(c.ctx, c.timeout) {
		nodes := c.nodes.all()
		c.eachSocket(func(s *socket) { nodes = append(nodes, s.node) })
		slices.Sort(nodes)
		for _, node := range slices.Compact(nodes) {
			if !strings.HasPrefix(node, "/") {
				go c.probe(node)
			}
		}
	}
}

func (c *cluster) probe(node string) {
	ctx, cancel := context.WithTimeout(c.ctx, c.timeout)
	defer cancel()
	conn, err := c.dial(ctx, "tcp", node)
	if err == nil {
		defer conn.Close()
		if err = conn.SetDeadline(time.Now().Add(c.timeout)); err == nil {
			_, err = conn.Write(probeRequest)
		}
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
	}
	// A node that refuses the probe may be shutting down, and closes its connections itself.
	isSilent := os.IsTimeout(err)
	c.nodes.setSilent(node, isSilent)
	c.eachSocket(func(s *socket) {
		if isSilent && s.node == node {
			s.Close()
		}
	})
}

func (c *cluster) eachSocket(visit func(*socket)) {
	c.sockets.Range(func(key, _ any) bool {
		visit(key.(*socket))
		return true
	})
}

func (c *cluster) requestDiscovery() {
	select {
	case c.discoveryWanted <- struct{}{}:
	default:
	}
}

func (c *cluster) discoverForever() {
	for c.ctx.Err() == nil {
		if c.discover() != nil {
			c.requestDiscovery()
		}
		sleep(c.ctx, minDiscoveryInterval)
		select {
		case <-c.ctx.Done():
		case <-c.discoveryWanted:
		case <-time.After(discoveryInterval - minDiscoveryInterval):
		}
	}
}

type member struct {
	Address  string
	IsActive bool
}

func (c *cluster) discover() error {
	members, err := c.members(c.nodes.candidates())
	// The address of a standalone node adds nothing.
	if err != nil || len(members) == 1 {
		return err
	}
	var usable []string
	for _, m := range members {
		if m.IsActive && (slices.Contains(c.nodes.all(), m.Address) || c.isMember(m.Address, members)) {
			usable = append(usable, m.Address)
		}
	}
	c.nodes.setDiscovered(usable)
	return nil
}

// isMember checks an advertised address, which from here may be unreachable, fail verify-full, or belong to another server.
func (c *cluster) isMember(node string, members []member) bool {
	seen, err := c.members([]string{node})
	return err == nil && slices.EqualFunc(seen, members, func(a, b member) bool { return a.Address == b.Address })
}

func (c *cluster) members(through []string) ([]member, error) {
	ctx, cancel := context.WithTimeout(c.ctx, time.Duration(len(through)+1)*c.timeout)
	defer cancel()
	return queryOnce(ctx, c, through, pgx.RowToStructByPos[member], membersQuery)
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}
