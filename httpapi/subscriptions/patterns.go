package subscriptions

import (
	"errors"

	"mainstem/httpapi/request"
	"mainstem/internal/shell"
	"mainstem/stream/subs"
)

// patternList has the members of a request or a response that extend pattern.
type patternList struct {
	Patterns []string `json:"patterns,omitempty"`
	Exclude  []string `json:"exclude,omitempty"`
}

// patternListOf is empty if the member pattern says everything.
func patternListOf(s *subs.Subscription) patternList {
	if !s.Config.HasPatternList() {
		return patternList{}
	}
	return patternList{s.Config.Patterns().Include, s.Config.Exclude}
}

func (l patternList) parse() (subs.Patterns, error) {
	return subs.Patterns{Include: l.Patterns, Exclude: l.Exclude}.Checked()
}

// patternChange is the body of a POST of patterns.
type patternChange struct {
	subs.SetPatterns
	mayDropCursors bool
}

func patternChangeOf(c *request.Context) (*patternChange, error) {
	return request.ParseOnce(c, func(c *request.Context) (*patternChange, error) {
		var q struct {
			patternList
			From        string `json:"from"`
			DropCursors bool   `json:"drop_cursors"`
		}
		switch err := parseJSON(c, &q); {
		case err != nil:
			return nil, err
		case len(q.Patterns) == 0:
			return nil, invalidRequest("patterns is missing or empty; send the whole new list")
		case q.From != "start" && q.From != "now":
			return nil, invalidRequest(`from is missing or unknown; use "start" to deliver the stored messages of the new matches, or else "now"`)
		}
		patterns, err := q.parse()
		return &patternChange{subs.SetPatterns{Patterns: patterns, FromStart: q.From == "start"}, q.DropCursors}, err
	})
}

// setPatterns responds to POST of patterns.
func (a *API) setPatterns(c *request.Context, id subs.ID) error {
	cmd, err := patternChangeOf(c)
	if err != nil {
		return err
	}
	if !cmd.mayDropCursors {
		if err := a.refuseDroppedCursors(c, id, cmd.Patterns); err != nil {
			return err
		}
	}
	cmd.ID = id
	_, cmd.Quota = a.quotaOf(c)
	return a.operateInSteps(c, cmd.SetPatterns)
}

// explainOtherPatterns adds the remedy if a PUT was refused for its patterns. The PUT itself must not change them, or two
// programs that use one name by mistake would remove each other's cursors.
func (a *API) explainOtherPatterns(c *request.Context, cmd *subs.Create, err error) error {
	if !errors.Is(err, &subs.Rejection{Code: subs.SubscriptionAlreadyExists}) {
		return err
	}
	wanted := cmd.Config.Patterns()
	sub, missing := a.find(c.Ctx(), cmd.ID)
	if missing != nil || sub.Config.Pattern == "" || len(wanted.Include) == 0 || sub.HasHadPatterns(wanted) {
		return err
	}
	flags := ""
	for _, p := range wanted.Include {
		flags += " --pattern " + shell.Quote(p)
	}
	for _, p := range wanted.Exclude {
		flags += " --exclude " + shell.Quote(p)
	}
	from := "now"
	if cmd.FromStart {
		from = "start"
	}
	command := shell.Command("mainstem subscription set-patterns"+flags+" --from "+from, string(cmd.ID))
	effect := "keeps all cursors"
	if !wanted.Covers(sub.Config.Patterns()) {
		effect = "asks before it drops the backlog and the timers of streams that no longer match"
	}
	return &subs.Rejection{Code: subs.SubscriptionAlreadyExists, Detail: "the subscription exists with other patterns; " +
		"correct those of this request, or, if the change is intended, run `" + command + "`, which " + effect}
}
