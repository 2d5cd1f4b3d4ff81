// The load: requests, watches, leases and leader elections through etcd's own client.

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	requestTimeout  = 10 * time.Second // longer than the servers' own 7 s
	leaseTTLSeconds = 10
	loadPrefix      = "/load/"
	watchedPrefix   = loadPrefix + "single/" // written by the single-endpoint clients

	// clientv3 retries a write after this message; see isSafeRetryMutableRPC in its retry.go.
	rejectionMessage = "there is no connection available"
)

// A load holds the state that all clients share.
type load struct {
	running  sync.WaitGroup
	stopping atomic.Bool

	mu       sync.Mutex    // guards the fields below and each client's history
	revision int64         // the highest revision in any response
	timerLag time.Duration // the longest delay of this program's own timers
}

func (l *load) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// every starts call at a fixed rate, even if earlier calls have not returned.
func (l *load) every(interval time.Duration, call func(n int)) {
	l.running.Go(func() {
		for n, due := 0, time.Now(); !l.stopping.Load(); n, due = n+1, due.Add(interval) {
			time.Sleep(time.Until(due))
			l.locked(func() { l.timerLag = max(l.timerLag, time.Since(due)) })
			l.running.Go(func() { call(n) })
		}
	})
}

// A client models one kube-apiserver.
type client struct {
	*clientv3.Client
	history
	load           *load
	prefix         string
	rejectedWrites atomic.Int64
}

func clientTLS() *tls.Config {
	settings, err := transport.TLSInfo{CertFile: certFile, KeyFile: keyFile, TrustedCAFile: caFile}.ClientConfig()
	must(err)
	return settings
}

// connect uses the settings of kube-apiserver 1.37: round robin without gRPC health checks.
func connect(members []*member, options ...grpc.DialOption) *clientv3.Client {
	settings := clientv3.Config{
		Endpoints: clientURLs(members), DialOptions: options, Logger: zap.NewNop(),
		DialTimeout: 20 * time.Second, DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second,
	}
	if members[0].cluster.TLS {
		settings.TLS = clientTLS()
	}
	c, err := clientv3.New(settings)
	must(err)
	return c
}

// newClient connects to members. It opens consecutive streams, so that round robin puts one watch
// and one keep-alive stream on each member.
func (l *load) newClient(prefix string, members ...*member) *client {
	c := &client{load: l, prefix: prefix}
	c.Client = connect(members, grpc.WithChainUnaryInterceptor(c.countRejection))
	for reached := map[uint64]bool{}; len(reached) < len(members); {
		response, err := c.Get(c.Ctx(), prefix)
		must(err)
		reached[response.Header.MemberId] = true
	}
	c.watches = make([][]event, len(members))
	for stream := range members {
		c.watch(stream)
	}
	var leases []clientv3.LeaseID
	for range members {
		lease, err := c.Grant(c.Ctx(), leaseTTLSeconds)
		must(err)
		leases = append(leases, lease.ID)
	}
	for _, id := range leases {
		c.keepAlive(id)
	}
	return c
}

// countRejection runs inside clientv3's retry loop, so it sees every attempt.
func (c *client) countRejection(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, in, out, conn, options...)
	if s := status.Convert(err); s.Code() == codes.Unavailable && s.Message() == rejectionMessage && strings.HasSuffix(method, "/Txn") {
		c.rejectedWrites.Add(1)
	}
	return err
}

// watch records events, and reopens a canceled watch after its last event.
func (c *client) watch(stream int) {
	// clientv3 opens a separate stream for each distinct set of metadata.
	ctx := clientv3.WithRequireLeader(metadata.AppendToOutgoingContext(c.Ctx(), "stream", fmt.Sprint(stream)))
	next := int64(1)
	open := func() clientv3.WatchChan {
		return c.Watch(ctx, watchedPrefix, clientv3.WithPrefix(), clientv3.WithRev(next))
	}
	go func(responses clientv3.WatchChan) {
		for ; ; responses = open() {
			for response := range responses {
				for _, e := range response.Events {
					next = e.Kv.ModRevision + 1
					c.load.locked(func() { c.watches[stream] = append(c.watches[stream], event{e.Kv.ModRevision, time.Now()}) })
				}
			}
			c.load.locked(func() { c.watchesCanceled++ })
			time.Sleep(time.Second)
		}
	}(open())
}

func (c *client) keepAlive(id clientv3.LeaseID) {
	renewals, err := clientv3.NewLease(c.Client).KeepAlive(c.Ctx(), id)
	must(err)
	<-renewals
	go func() {
		for range renewals {
		}
		c.load.locked(func() { c.leasesLost++ })
	}()
}

// start sends writes and linearizable reads in turn, and runs modelled controllers.
func (c *client) start(requestsPerSecond, controllers int) {
	c.load.every(time.Second/time.Duration(requestsPerSecond), func(n int) {
		if n%2 == 0 {
			c.write(fmt.Sprint(c.prefix, n))
		} else {
			c.read()
		}
	})
	for i := range controllers {
		c.load.running.Go(func() {
			time.Sleep(retryPeriod * time.Duration(i) / time.Duration(controllers))
			c.holdLeadership(fmt.Sprint("/leader", c.prefix, i))
		})
	}
}

// write creates key. Both branches put it, so a write that is applied twice leaves version 2.
func (c *client) write(key string) error {
	return c.record(key, func(ctx context.Context) (int64, error) {
		put := clientv3.OpPut(key, strings.Repeat("v", 512))
		response, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(put).Else(put).Commit()
		if err != nil {
			return 0, err
		}
		return response.Header.Revision, nil
	})
}

func (c *client) read() {
	c.record("", func(ctx context.Context) (int64, error) {
		response, err := c.Get(ctx, c.prefix+"0")
		if err != nil {
			return 0, err
		}
		return response.Header.Revision, nil
	})
}

func (c *client) record(key string, send func(context.Context) (revision int64, err error)) error {
	r := request{key: key, sent: time.Now()}
	c.load.locked(func() { r.minRevision = c.load.revision })
	ctx, cancel := context.WithTimeout(c.Ctx(), requestTimeout)
	defer cancel()
	r.revision, r.err = send(ctx)
	c.load.locked(func() {
		r.done = time.Now()
		c.load.revision = max(c.load.revision, r.revision)
		c.requests = append(c.requests, r)
	})
	return r.err
}

// The defaults of client-go's leader election.
const retryPeriod, renewDeadline = 2 * time.Second, 10 * time.Second

// holdLeadership renews key as client-go does: an update, and after a failure a read and another
// update. It returns when the load stops or a renewal misses its deadline.
func (c *client) holdLeadership(key string) {
	put, get := clientv3.OpPut(key, ""), clientv3.OpGet(key)
	for ; !c.load.stopping.Load(); time.Sleep(retryPeriod) {
		deadline := time.Now().Add(renewDeadline)
		succeeds := func(op clientv3.Op) bool {
			return within(min(renewDeadline/2, time.Until(deadline)), func(ctx context.Context) error { return errorOf(c.Do(ctx, op)) }) == nil
		}
		for !succeeds(put) && !(succeeds(get) && succeeds(put)) {
			if time.Until(deadline) < retryPeriod {
				c.load.locked(func() { c.controllersLost++ })
				return
			}
			time.Sleep(retryPeriod)
		}
	}
}
