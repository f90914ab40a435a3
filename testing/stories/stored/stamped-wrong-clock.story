# A public sensor's clock is hours ahead. Once its stated time has come, an auditor who requires
# time stamps refuses the report, and learns the cause.
add_device site=acme device=truck kind=public
send_future site=acme device=truck stream=wall degrees=-18 form=senml
pass_hours hours=5
stamp site=acme stream=truck/wall by=acme
