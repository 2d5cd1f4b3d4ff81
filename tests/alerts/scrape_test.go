package rules

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/model/timestamp"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/teststorage"
)

// What lies between two scrapes, and between two looks at a rule, as Prometheus is told of it. The scrapes come as fast as a test
// wants them: every value is one that a member showed, only the time between them is stretched.
const interval = 30 * time.Second

// rule is an alert: what it asks, and for how long that must hold.
type rule struct {
	name, asks string
	holds      time.Duration
}

// recording is what Prometheus has of a cluster after some scrapes.
type recording struct {
	c       *cluster
	rules   []rule
	asked   map[string]bool
	storage *teststorage.TestStorage
	now     time.Time
	shown   map[*member][]labels.Labels
}

var words = regexp.MustCompile(`[a-z_]+`)

func record(c *cluster, rules []rule) *recording {
	r := &recording{c, rules, map[string]bool{}, teststorage.New(c.t), time.Unix(0, 0), map[*member][]labels.Labels{}}
	for _, rule := range rules {
		for _, word := range words.FindAllString(rule.asks, -1) {
			r.asked[word] = true
		}
	}
	return r
}

// scrape asks every member once, as Prometheus does: one that does not answer is not up, and its series end.
func (r *recording) scrape() {
	r.now = r.now.Add(interval)
	into := r.storage.Appender(context.Background())
	for _, m := range r.c.members {
		target := []string{"namespace", "demo", "job", "kv", "pod", m.name, "instance", m.url[len("http://"):]}
		before := r.shown[m]
		r.shown[m] = nil
		page, err := r.page(m)
		up := 1.0
		if err != nil {
			up = 0
		}
		r.add(into, labels.FromStrings(append(target, "__name__", "up")...), up)
		if err == nil {
			r.read(into, m, page, target)
		}
		for _, series := range before {
			if !slices.ContainsFunc(r.shown[m], func(l labels.Labels) bool { return labels.Equal(l, series) }) {
				r.add(into, series, math.Float64frombits(value.StaleNaN))
			}
		}
	}
	if err := into.Commit(); err != nil {
		r.c.t.Fatal(err)
	}
}

func (r *recording) page(m *member) ([]byte, error) {
	if m.process == nil {
		return nil, errors.New("it does not run")
	}
	response, err := r.c.client.Get(m.url + "/metrics")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(response.Body)
}

// read takes over what the rules ask for.
func (r *recording) read(into storage.Appender, m *member, page []byte, target []string) {
	parser := textparse.NewPromParser(page, labels.NewSymbolTable(), false)
	for {
		entry, err := parser.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			r.c.t.Fatalf("/metrics of %s: %v", m.name, err)
		}
		if entry != textparse.EntrySeries {
			continue
		}
		var own labels.Labels
		parser.Labels(&own)
		if !r.asked[own.Get("__name__")] {
			continue
		}
		_, _, v := parser.Series()
		all := labels.NewBuilder(own)
		for at := 0; at < len(target); at += 2 {
			all.Set(target[at], target[at+1])
		}
		series := all.Labels()
		r.add(into, series, v)
		r.shown[m] = append(r.shown[m], series)
	}
}

func (r *recording) add(into storage.Appender, series labels.Labels, v float64) {
	if _, err := into.Append(0, series, timestamp.FromTime(r.now), v); err != nil {
		r.c.t.Fatalf("%v: %v", series, err)
	}
}

// minutes scrapes until so many have passed for Prometheus; BETWEEN, if there is one, runs before each scrape.
func (r *recording) minutes(count int, between func()) {
	for range time.Duration(count) * time.Minute / interval {
		if between != nil {
			between()
		}
		r.scrape()
	}
}

// firing names the alerts that are on at the end: their expression held at every look for as long as the rule says, or since the first
// scrape when that is less.
func (r *recording) firing(t *testing.T) []string {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 10_000_000, Timeout: time.Minute, LookbackDelta: 5 * time.Minute})
	defer engine.Close()
	names := []string{}
	for _, rule := range r.rules {
		looks := min(int(rule.holds/interval)+1, int(r.now.Sub(time.Unix(0, 0))/interval))
		if !slices.Contains(names, rule.name) && r.held(t, engine, rule, looks) {
			names = append(names, rule.name)
		}
	}
	slices.Sort(names)
	return names
}

// held is true when one alert was there at each of the last looks.
func (r *recording) held(t *testing.T, engine *promql.Engine, rule rule, looks int) bool {
	begin := r.now.Add(-time.Duration(looks-1) * interval)
	query, err := engine.NewRangeQuery(context.Background(), r.storage, nil, rule.asks, begin, r.now, interval)
	if err != nil {
		t.Fatal(fmt.Errorf("%s: %w", rule.name, err))
	}
	defer query.Close()
	alerts, err := query.Exec(context.Background()).Matrix()
	if err != nil {
		t.Fatal(fmt.Errorf("%s: %w", rule.name, err))
	}
	return slices.ContainsFunc(alerts, func(alert promql.Series) bool { return len(alert.Floats) == looks })
}
