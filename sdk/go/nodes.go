package phantomdb

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// skipTime is how long a node goes last after a failed connection attempt.
const skipTime = 5 * time.Second

// nodes has the addresses of a cluster: the seeds, which the application gave and which always stay, and the discovered ones.
type nodes struct {
	mu           sync.Mutex
	seeds        []string
	known        []string
	skippedUntil map[string]time.Time
	silent       map[string]bool
	turn         int
}

func newNodes(seeds []string) *nodes {
	// Processes that open one connection each must not all choose the same node.
	n := &nodes{seeds: seeds, skippedUntil: map[string]time.Time{}, silent: map[string]bool{}, turn: rand.IntN(1 << 16)}
	n.setDiscovered(nil)
	return n
}

func (n *nodes) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.known)
}

// candidates returns the healthy nodes in round-robin order, then those that have failed, then the silent ones.
func (n *nodes) candidates() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var healthy, failed, silent []string
	for _, node := range n.known {
		switch {
		case n.silent[node]:
			silent = append(silent, node)
		case time.Now().Before(n.skippedUntil[node]):
			failed = append(failed, node)
		default:
			healthy = append(healthy, node)
		}
	}
	n.turn++
	first := n.turn % max(len(healthy), 1)
	return slices.Concat(healthy[first:], healthy[:first], failed, silent)
}

func (n *nodes) setDiscovered(discovered []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known = nil
	for _, node := range slices.Concat(n.seeds, discovered) {
		if !slices.Contains(n.known, node) {
			n.known = append(n.known, node)
		}
	}
}

func (n *nodes) setFailed(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.skippedUntil[node] = time.Now().Add(skipTime)
}

func (n *nodes) setSilent(node string, isSilent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent[node] = isSilent
}
