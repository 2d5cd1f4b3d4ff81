package main

import "testing"

func TestCompareFindsEveryDifference(t *testing.T) {
	acknowledged := map[string]object{"a": {name: "a", revision: "7", checksum: "x", writes: 2}}
	listed, stored := object{name: "a", revision: "7", checksum: "x"}, object{name: "a", revision: "7", writes: 2}
	for _, seen := range []object{listed, stored} {
		if err := compare(acknowledged, []object{seen}); err != nil {
			t.Error(err)
		}
	}
	for fault, seen := range map[string][]object{
		"lost":          {},
		"listed twice":  {listed, listed},
		"revived":       {stored, {name: "b", revision: "3", writes: 1}},
		"stale":         {{name: "a", revision: "6", checksum: "x"}},
		"corrupt":       {{name: "a", revision: "7", checksum: "y"}},
		"applied twice": {{name: "a", revision: "7", writes: 3}},
	} {
		if compare(acknowledged, seen) == nil {
			t.Errorf("an object that is %s passes", fault)
		}
	}
}

func TestTrendRejectsGrowthButNotASpike(t *testing.T) {
	if checkTrend([]float64{100, 120, 140, 160}) == nil {
		t.Error("steady growth passes")
	}
	if err := checkTrend([]float64{80, 100, 95, 160}); err != nil {
		t.Error(err)
	}
}
