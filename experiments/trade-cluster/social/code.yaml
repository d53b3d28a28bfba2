# The nginx configuration and the Lua code of the eight services. All run the same code, and each is
# asked only for its own paths.
apiVersion: v1
kind: ConfigMap
metadata: {name: code}
data:
  nginx.conf: |
    load_module /usr/lib/nginx/modules/ndk_http_module.so;
    load_module /usr/lib/nginx/modules/ngx_http_lua_module.so;
    daemon off;
    pid /tmp/nginx.pid;
    error_log stderr;
    # Kubernetes puts the address of each Service into the environment, so no DNS is needed.
    env COMPOSE_SERVICE_HOST; env TEXT_SERVICE_HOST; env USERS_SERVICE_HOST; env POSTS_SERVICE_HOST;
    env USER_TIMELINE_SERVICE_HOST; env HOME_TIMELINE_SERVICE_HOST; env GRAPH_SERVICE_HOST;
    env POSTS_MEMCACHED_SERVICE_HOST; env TIMELINE_REDIS_SERVICE_HOST; env GRAPH_REDIS_SERVICE_HOST;
    events { worker_connections 1024; }
    http {
      access_log off;
      keepalive_requests 1000000;
      client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp;
      lua_package_path "/code/?.lua;;";
      server {
        listen 8080;
        location = /ready { return 200; }
        location / { content_by_lua_block { require("social").serve() } }
      }
    }
  social.lua: |
    local memcached = require("nginx.memcached")
    local redis = require("nginx.redis")

    -- Runs `exchange` on a pooled connection to a Service. A pod that exits closes all its pooled
    -- connections, so an exchange that breaks is repeated once on a new one.
    local function call(service, port, open, exchange)
      local host = os.getenv(service:upper():gsub("-", "_") .. "_SERVICE_HOST")
      local connection = open()
      assert(connection:connect(host, port))
      local result, problem = exchange(connection)
      if not problem then
        local keep = connection.set_keepalive or connection.setkeepalive
        keep(connection)
        return result
      end
      connection:close()
      connection = open()
      assert(connection:connect(host, port, {pool = "always empty"}))
      result, problem = exchange(connection)
      connection:close()
      assert(not problem, problem)
      return result
    end

    local function get(service, path)
      return call(service, 8080, ngx.socket.tcp, function(socket)
        local _, problem = socket:send("GET " .. path .. " HTTP/1.1\r\nHost: " .. service .. "\r\n\r\n")
        if problem then return nil, problem end
        local head, problem = socket:receiveuntil("\r\n\r\n")()
        if problem then return nil, problem end
        assert(head:find("^HTTP/1.1 200"), service .. " has failed")
        return socket:receive(tonumber(head:lower():match("content%-length: (%d+)")))
      end)
    end

    local function in_redis(service, exchange)
      return call(service, 6379, function() return redis:new() end, exchange)
    end

    local function in_memcached(exchange)
      return call("posts-memcached", 11211, function() return memcached:new() end, exchange)
    end

    -- Adds a post to timelines, which keep their ten newest.
    local function append(timelines, post)
      in_redis("timeline-redis", function(store)
        store:init_pipeline()
        for _, timeline in ipairs(timelines) do
          store:zadd(timeline, ngx.now(), post)
          store:zremrangebyrank(timeline, 0, -11)
        end
        return store:commit_pipeline()
      end)
      return "appended"
    end

    local function read(timeline)
      local posts = in_redis("timeline-redis", function(store) return store:zrange(timeline, 0, -1) end)
      return get("posts", "/posts/read?posts=" .. table.concat(posts, ","))
    end

    local USERS = 20
    local function any_user() return "?user=" .. math.random(USERS) end

    local handlers = {
      ["/compose-post"] = function() return get("compose", "/compose" .. any_user()) end,
      ["/read-user-timeline"] = function() return get("user-timeline", "/user-timeline/read" .. any_user()) end,
      ["/read-home-timeline"] = function() return get("home-timeline", "/home-timeline/read" .. any_user()) end,
      ["/compose"] = function(query)
        local text = get("text", "/text")
        local name = get("users", "/users?user=" .. query.user)
        local post = "?user=" .. query.user .. "&post=" .. ngx.var.request_id
        get("posts", "/posts/write" .. post .. "&text=" .. name .. text)
        get("user-timeline", "/user-timeline/write" .. post)
        get("home-timeline", "/home-timeline/write" .. post)
        return "posted"
      end,
      ["/text"] = function() return ngx.var.request_id:rep(3) end,
      ["/users"] = function(query) return "user" .. query.user end,
      ["/posts/write"] = function(query)
        in_memcached(function(cache) return cache:set(query.post, query.text) end)
        return "stored"
      end,
      ["/posts/read"] = function(query)
        local posts, texts = {}, {}
        for post in query.posts:gmatch("%w+") do table.insert(posts, post) end
        for _, found in pairs(in_memcached(function(cache) return cache:get(posts) end)) do
          table.insert(texts, found[1])
        end
        return "[" .. table.concat(texts, ",") .. "]"
      end,
      ["/user-timeline/write"] = function(query) return append({"user:" .. query.user}, query.post) end,
      ["/user-timeline/read"] = function(query) return read("user:" .. query.user) end,
      ["/home-timeline/write"] = function(query)
        local timelines = {}
        for follower in get("graph", "/graph?user=" .. query.user):gmatch("%d+") do
          table.insert(timelines, "home:" .. follower)
        end
        return append(timelines, query.post)
      end,
      ["/home-timeline/read"] = function(query) return read("home:" .. query.user) end,
      -- Each user is followed by the next three. Adding them each time refills a Redis that has moved.
      ["/graph"] = function(query)
        local key, user = "followers:" .. query.user, tonumber(query.user)
        local replies = in_redis("graph-redis", function(store)
          store:init_pipeline()
          store:sadd(key, user % USERS + 1, (user + 1) % USERS + 1, (user + 2) % USERS + 1)
          store:smembers(key)
          return store:commit_pipeline()
        end)
        return table.concat(replies[2], ",")
      end,
    }

    -- The entry works on eight requests at a time, like a server with a pool of threads. Others wait
    -- for up to 2 s, and then get a 503.
    local ENTRY = {["/compose-post"] = true, ["/read-user-timeline"] = true, ["/read-home-timeline"] = true}
    local workers = require("ngx.semaphore").new(8)

    local function with_worker(handler)
      if not workers:wait(2) then return ngx.exit(ngx.HTTP_SERVICE_UNAVAILABLE) end
      local ok, result = pcall(handler)
      workers:post()
      assert(ok, result)
      return result
    end

    local function serve()
      local handler = handlers[ngx.var.uri] or ngx.exit(ngx.HTTP_NOT_FOUND)
      local body = ENTRY[ngx.var.uri] and with_worker(handler) or handler(ngx.req.get_uri_args())
      ngx.header.content_length = #body
      ngx.print(body)
    end

    return {serve = serve}
