apiVersion: longhaul/v1
matrix: net.csv
programs:
  prepare:
    - on: db
      user: nobody                  # PostgreSQL refuses to run as the lab's root
      cwd: "{scratch}"
      shell: true
      run: initdb -D data -U test -A trust --no-sync && echo "host all all all trust" >> data/pg_hba.conf
  start:
    - name: postgres
      on: db
      user: nobody
      cwd: "{scratch}"
      run: postgres -D data -c listen_addresses=* -c unix_socket_directories=
      ready: {log: ready to accept connections}    # the port opens before recovery ends
