package tiers

import "testing"

func TestATierIncludesThoseBelowIt(t *testing.T) {
	for name, want := range map[string]int{"quick": 1, "ci": 2, "release": 3, "soak": 4} {
		t.Setenv("TIER", name)
		for i, tier := range []Tier{Quick, CI, Release, Soak} {
			ran := false
			t.Run(name+" "+tier.String(), func(t *testing.T) {
				Require(t, tier)
				ran = true
			})
			if ran != (i < want) {
				t.Errorf("TIER=%s: a test of the tier %s ran: %t", name, tier, ran)
			}
		}
	}
}

func TestFlagsSelectATierOnlyWithoutTheVariable(t *testing.T) {
	for _, c := range []struct {
		name              string
		short, hasPattern bool
		want              Tier
	}{
		{want: CI},
		{short: true, hasPattern: true, want: Quick},
		{hasPattern: true, want: Release},
		{name: "ci", short: true, hasPattern: true, want: CI},
	} {
		if got := selected(c.name, c.short, c.hasPattern); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestAnUnknownTierIsAnError(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("a misspelled tier was accepted")
		}
	}()
	selected("relase", false, false)
}
