local levels = {
{% for level, spellings in levels %}
  {% for spelling in spellings %}["{{ spelling }}"] = "{{ level }}",{{ "" if loop.last else " " }}{% endfor %}

{% endfor %}
}
local level_patterns = {
  '^([IWEF])%d%d%d%d %d%d:', '^level="?(%a+)', ' level="?(%a+)', ' lvl="?(%a+)',
  '^[%d%sTZ:.,+/-]*%[(%a+) *%]', '^[%d%sTZ:.,+/-]*(%u%u+)%f[%A]',
  '^[%d%sTZUC:.,+/-]*%b[] *(%u%u+)%f[%A]', '^%b[] *%[%w-:?(%a+) *%]', '^%b[] %[%w+:(%a+)%]',
}

local function first(object, keys)
  for _, key in ipairs(keys) do
    if type(object[key]) == "string" or type(object[key]) == "number" then return object[key] end
  end
  return nil
end

local function level_in(text)
  for _, pattern in ipairs(level_patterns) do
    local level = levels[(text:match(pattern) or ""):lower()]
    if level then return level end
  end
  return nil
end

function add_fields(_, timestamp, record)
  local text, app, pod = record.log or "", record.app, record.kubernetes or {}
  local url, status = text:match('^%S+ %S+ %S+ %b[] "%S+ (%S+)[^"]*" (%d%d%d) ')
  -- `time` stays: with all its digits, it gives equal lines different IDs.
  record.log, record._p, record.message = nil, nil, text
  if type(app) == "table" then
    record.message = tostring(first(app, { {{ json_message_keys | map("quoted") | join(", ") }} }) or text)
    record["log.level"] = levels[tostring(first(app, { {{ json_level_keys | map("quoted") | join(", ") }} })):lower()]
    -- Lua rounds longer numbers.
    if text:find(":%s*%-?" .. ("%d"):rep(16)) then record["event.original"] = text end
  elseif status then
    record["url.original"], record["http.response.status_code"] = url, tonumber(status)
    record["log.level"] = levels[status:sub(1, 1) .. "xx"]
  else
    record["log.level"] = level_in(text:sub(1, 120))
  end
  record["host.name"], record["kubernetes.node.name"] = os.getenv("NODE_NAME"), os.getenv("NODE_NAME")
  record["kubernetes.namespace"], record["kubernetes.container.name"] = pod.namespace_name, pod.container_name
  record["kubernetes.pod.name"], record["kubernetes.pod.uid"] = pod.pod_name, pod.pod_id
  -- 2 keeps the nanoseconds of the timestamp.
  return 2, timestamp, record
end
