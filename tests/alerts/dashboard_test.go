package rules

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
)

// panels are what the chart's dashboard asks, of the cluster that these tests run.
func panels(t *testing.T) []rule {
	content, err := os.ReadFile("../../charts/quorate-operator/files/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(content, &dashboard); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$namespace", "demo", "$cluster", "kv", "$__rate_interval", "5m")
	all := []rule{}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, rule{panel.Title, variables.Replace(target.Expr), 0})
		}
	}
	if len(all) < 20 {
		t.Fatalf("the dashboard asks only %d questions", len(all))
	}
	return all
}

// draws fails for each panel that a cluster under load leaves empty. QUIET are those that show faults alone.
func (r *recording) draws(t *testing.T, panels []rule, quiet ...string) {
	t.Helper()
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 10_000_000, Timeout: time.Minute, LookbackDelta: 5 * time.Minute})
	defer engine.Close()
	for _, panel := range panels {
		if !slices.Contains(quiet, panel.name) && !r.held(t, engine, panel, 1) {
			t.Errorf("the dashboard's panel %q is empty: %s", panel.name, panel.asks)
		}
	}
}
