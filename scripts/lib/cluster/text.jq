# Renders a flow's output for people, line by line. Changes and findings that hosts have in common are printed once, when
# a line of another kind follows. The record "flow-end" brings the total. With $format "json", lines pass unchanged, and
# the total goes to standard error.

def width: [[$columns | tonumber? | select(. > 0)][0] // 80, 40] | max;
def plural($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
def spaces: [range(.) | " "] | add // "";
# Text from a host must not drive the terminal.
def printable: tostring | explode | map(if . < 32 or (. >= 127 and . < 160) then 32 else . end) | implode;
def clipped($room): if length > $room then .[:$room - 3] + "..." else . end;

# Breaks the text at spaces. The first line starts with $lead, the others with $indent spaces.
def wrapped($lead; $indent):
  width as $width | reduce (printable | split(" ")[] | select(. != "")) as $word ({lines: [], line: $lead, gap: ""};
    if .gap == "" or (.line | length) + ($word | length) < $width then .line += .gap + $word
    else .lines += [.line] | .line = ($indent | spaces) + $word end | .gap = " ")
  | .lines[], .line;

# Lists as many hosts as fit into $room columns.
def host_list($room):
  unique as $hosts | ($hosts | length) as $count
  | first((range([$count, 20] | min; 0; -1) as $shown
      | ($hosts[:$shown] | join(" ")) + if $shown < $count then " and \($count - $shown) more" else "" end
      | select(length <= $room)), if $count == 1 then $hosts[0] else $count | plural("host") end);

def subject: .host // .target // "";

# The lines of a short diff. A long one is left to the records.
def short_diff:
  [.diff // "" | select(length < 400) | split("\n")[] | select(.[:1] | IN("+", "-")) | select(.[:4] | IN("+++ ", "--- ") | not)]
  | if length <= 4 then . else [] end;

# The part of a record that hosts can have in common.
def summary:
  if .record == "change" then {record, action, path: (.path // .target), diff: (if .action == "update" or (.path // "" | startswith("/usr/bin/")) then short_diff else [] end)}
  else {record, status, check, why, current, want, fix, ref, file, target: (select(.target != subject).target // null)} end;

def render_change($hosts):
  ("  \(.action) \(.path)" | printable) as $head | ([($head | length) + 2, 48] | max) as $column
  | (if width - $column >= 8 then $head + ($column - ($head | length) | spaces) + ($hosts | host_list(width - $column))
     else $head, (48 | spaces) + ($hosts | host_list(width - 48)) end),
    (.diff[] | "      " + (printable | clipped(width - 6)));

def render_finding($hosts):
  ("\(.status | ascii_upcase) \(.check) (\($hosts | host_list(40))): \([.target, .file, .why | values] | join(": "))" | wrapped("  "; 6)),
  (.current // empty | select(. != "") | wrapped("      found: "; 13)),
  (.want // empty | wrapped("      want:  "; 13)),
  # The flow runs these commands itself.
  (.fix // empty | if test("^`[a-z-]+ apply`( continues)?$") then "run \($tool) without --plan" else . end | wrapped("      fix:   "; 13)),
  (.ref // empty | select(startswith("http")) | if length + 13 > width then "      see:", printable else wrapped("      see:   "; 13) end);

def render_other:
  if .record == "step" then
    "\([.host, .step | values] | join(": ")): \(if .ok then "done" else "FAILED" end)"
    + (.elapsed_ms // 0 | if . >= 1000 then " in \(. / 1000 | round) s" else "" end) + (if .error then ": \(.error)" else "" end)
  elif .record == "roll-host" then "turn \(.batch): \(.host): \(.steps | join(", "))"
  elif .record == "ssh-result" then
    "\(.host): \(.reason // (.stderr | select(. != "")) // if .rc then "status \(.rc)" else .error end)"
  else
    [.host, .record | values] + [del(.record, .host) | to_entries[] | select(.value != null) | "\(.key)=\(.value)"] | join(" ")
  end | wrapped("  "; 6);

def render_groups: [.[]] | sort_by(.position)[] | (.hosts | keys) as $hosts | .summary
  | if .record == "change" then render_change($hosts) else render_finding($hosts) end;

# The input is the counts; $end_record tells the exit status, and whether the flow has reached its end.
def total($end_record):
  (.hosts | length | plural("host")) as $hosts
  | [if .changes > 0 then "\(.changes | plural("change")) on \($hosts)" else empty end,
     if .turns > 0 then .turns | plural("host turn") else empty end,
     if .steps > 0 then .steps | plural("step") else empty end] as $work
  | (if $end_record.status != 0 and ($end_record.is_complete | not) then "Stopped" elif $verb == "plan" then "Plan"
     elif $end_record.status == 0 then "Done" else "Done, with problems" end) as $outcome
  | (if $work == [] and .others == 0 then ["no changes"] else $work end) + [.findings | select(. > 0) | plural("finding")]
  | if . == [] then $outcome else "\($outcome): \(join(", "))" end;

def count($record):
  if $record.record == "change" then .changes += 1 | .hosts[$record | subject] = true
  elif $record.record == "finding" and ($record.status | IN("fail", "unknown")) then .findings += 1
  elif $record.record == "roll-host" then .turns += 1
  elif $record.record == "step" and $record.ok then .steps += 1
  elif $record.record | IN(null, "finding", "ssh-result", "flow-end") | not then .others += 1
  else . end;

foreach inputs as $line ({groups: {}, due: {}, changes: 0, findings: 0, steps: 0, others: 0, hosts: {}};
  # In jq 1.6, a `?` outside the brackets would also hide the errors of all that follows.
  [$line | select(startswith("{\"record\":")) | fromjson?][0] as $record
  | count($record) | .record = $record | .due = {}
  | if $format == "json" then .
    elif $record.record | IN("change", "finding") then
      ($record | summary) as $summary | ($summary | tojson) as $key
      | if .groups[$key] then . else .groups[$key] = {position: (.groups | length), $summary, hosts: {}} end
      | .groups[$key].hosts[$record | subject] = true
    else .due = .groups | .groups = {} end;
  (.due | render_groups),
  if .record.record == "flow-end" then
    if .changes + .findings + .steps == 0 and .record.status > 1 then halt
    elif $format == "json" then total(.record) + "\n" | halt_error(0)
    else total(.record), halt end
  elif $format == "json" then $line
  elif .record == null then $line | if startswith("[") then . elif startswith("hint: ") then wrapped("      "; 12) else ltrimstr("\($tool): ") | wrapped("  "; 6) end
  elif .record.record | IN("change", "finding") then empty
  else .record | render_other end)
