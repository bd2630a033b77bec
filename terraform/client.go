package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

const (
	apiPath      = "/api/v1"
	longestWait  = 2 * time.Hour
	longestPause = 5 * time.Second
)

var errNotFound = errors.New("It was not found.")

type client struct {
	base   string
	http   *http.Client
	tokens oauth2.TokenSource
	// The id of the credential's organization.
	organization string
}

// problem is a refusal by Flowplane itself. A proxy's 404 is none, so it never counts as a deletion.
type problem struct {
	status int
	body   object
}

func (p problem) Error() string {
	return fmt.Sprintf("%s (%s, request %s)", text(p.body, "detail"), text(p.body, "code"), text(p.body, "request_id"))
}

func (p problem) Is(target error) bool {
	return target == errNotFound && p.status == http.StatusNotFound
}

func (c *client) call(ctx context.Context, method, path string, body object) (object, error) {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return nil, err
		}
	}
	token, tokenErr := c.tokens.Token()
	if method != "GET" && ctx.Err() == nil {
		// Ctrl-C does not stop a change that was sent, and the state needs its response.
		ctx = context.WithoutCancel(ctx)
	}
	request, requestErr := http.NewRequestWithContext(ctx, method, c.base+apiPath+path, &content)
	if err := errors.Join(tokenErr, requestErr); err != nil {
		return nil, err
	}
	token.SetAuthHeader(request)
	if method != "GET" {
		request.Header.Set("Content-Type", "application/json")
	}
	// Flowplane stores nothing about a request below view/, so it takes no key there.
	if method != "GET" && !strings.Contains(path, "/view/") {
		request.Header.Set("Idempotency-Key", rand.Text())
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer := object{}
	isReadable := response.StatusCode == http.StatusNoContent || json.NewDecoder(response.Body).Decode(&answer) == nil
	switch {
	case isReadable && response.StatusCode < 300:
		return answer, nil
	case text(answer, "code") != "" && text(answer, "request_id") != "":
		return nil, problem{response.StatusCode, answer}
	}
	return nil, fmt.Errorf("%s %s got %q, but not from Flowplane's API.", method, request.URL, response.Status)
}

// find returns the first item of a list that matches, or errNotFound.
func (c *client) find(ctx context.Context, path string, query url.Values, matches func(object) bool) (object, error) {
	query.Set("limit", "100")
	for {
		page, err := c.call(ctx, "GET", path+"?"+query.Encode(), nil)
		if err != nil {
			return nil, err
		}
		items, _ := page["items"].([]any)
		for _, item := range items {
			if matches(item.(object)) {
				return item.(object), nil
			}
		}
		if text(page, "next_cursor") == "" {
			return nil, errNotFound
		}
		query.Set("cursor", text(page, "next_cursor"))
	}
}

// operate requests a change to a cluster, and waits for it.
func (c *client) operate(ctx context.Context, method, path string, body object) error {
	operation, err := c.call(ctx, method, path, body)
	if err != nil {
		return err
	}
	return c.wait(ctx, operation)
}

func (c *client) wait(ctx context.Context, operation object) (err error) {
	ctx, cancel := context.WithTimeout(ctx, longestWait)
	defer cancel()
	id := text(operation, "id")
	for pause := 250 * time.Millisecond; operation["is_settled"] != true; pause = min(pause*3/2, longestPause) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("The provider stopped waiting, and operation %s goes on. %s", id, text(operation, "waits_for"))
		case <-time.After(pause):
		}
		if operation, err = c.call(ctx, "GET", "/operations/"+id, nil); err != nil {
			return err
		}
	}
	if state := text(operation, "state"); state == "failed" || state == "cancelled" {
		cause, _ := operation["error"].(object)
		return fmt.Errorf("Operation %s ended as %s. %s", id, state, text(cause, "message"))
	}
	return nil
}
