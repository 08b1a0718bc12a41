"""A way to a server that breaks off: cut.py PORT HOST:PORT BYTES TIMES

The first TIMES connections that carry more than BYTES from the client are cut
there, at both ends; all others reach the server unharmed.
"""
import socket
import sys
import threading

PORT, UPSTREAM, BYTES, LEFT = int(sys.argv[1]), sys.argv[2].rsplit(":", 1), int(sys.argv[3]), [int(sys.argv[4])]
LOCK = threading.Lock()


def pump(source, sink, limit):
    carried = 0
    try:
        while data := source.recv(65536):
            carried += len(data)
            if limit and carried > limit:
                with LOCK:
                    cut = LEFT[0] > 0
                    LEFT[0] -= cut
                if cut:
                    # What came before arrives: the server has half a body.
                    sink.sendall(data[: len(data) // 2])
                    print(f"cut after {carried} bytes", flush=True)
                    break
                limit = None
            sink.sendall(data)
    except OSError:
        pass
    for end in (source, sink):
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


listener = socket.create_server(("127.0.0.1", PORT), backlog=64)
while True:
    client = listener.accept()[0]
    server = socket.create_connection((UPSTREAM[0], int(UPSTREAM[1])))
    threading.Thread(target=pump, args=(client, server, BYTES), daemon=True).start()
    threading.Thread(target=pump, args=(server, client, None), daemon=True).start()
